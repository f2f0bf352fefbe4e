import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { run } from "./child-process";
import { eventually } from "./eventually";
import { ManagedProcess } from "./managed-process";
import { freePorts } from "./ports";
import { nodeExecutable, serviceMain } from "./repository";
import { temporaryDirectory, type TemporaryDirectory } from "./temporary-directory";

/** The same cluster name as in the subject samples of libs/wire. */
const NAME = "c";
const WITHIN_MS = 60_000;

/**
 * A cluster on a broker with users and permissions, as `quorate broker-config` writes them. It has three
 * raft-nodes n1 to n3 (ids a1 to a3), a fan-out and a gateway, and also a client user `app` and an operator
 * `ops`.
 */
export class GuardedCluster implements AsyncDisposable {
  readonly name = NAME;
  readonly #processes = new Map<string, ManagedProcess>();

  private constructor(
    private readonly directory: TemporaryDirectory,
    readonly address: string,
    readonly brokerUrl: string,
  ) {}

  /** Starts the broker and all services. */
  static async start(): Promise<GuardedCluster> {
    const directory = await temporaryDirectory("guarded");
    const [port, brokerPort] = await freePorts(2);
    const cluster = new GuardedCluster(directory, `127.0.0.1:${port}`, `nats://127.0.0.1:${brokerPort}`);
    try {
      await cluster.#startAll();
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** The path of a user's credentials, such as `node-n1` or `client-app`. */
  credentials(user: string): string {
    return join(this.directory.path, "credentials", `${user}.nkey`);
  }

  /** The complete log of `broker`, `n1`, `fanout1` or `gateway1`. */
  logOf(name: string): string {
    return readFileSync(this.#logPath(name), "utf8");
  }

  process(name: string): ManagedProcess {
    return this.#processes.get(name)!;
  }

  /**
   * Writes users and permissions for these raft-nodes (`n1=a1,...`) and all other users, and makes the broker
   * reload them.
   */
  async allowNodes(nodes: string): Promise<void> {
    const { exitCode, stderr } = await run(
      nodeExecutable,
      [
        ...[serviceMain("quorate"), "broker-config", "--cluster", NAME, "--out", this.directory.path],
        ...["--nodes", nodes, "--gateways", "gateway1", "--fanouts", "fanout1"],
        ...["--clients", "app", "--admins", "ops"],
      ],
      { timeoutMs: 20_000 },
    );
    if (exitCode !== 0) throw new Error(`quorate broker-config failed: ${stderr}`);
    const broker = this.#processes.get("broker");
    if (broker === undefined) return;
    process.kill(broker.pid!, "SIGHUP");
    await eventually("the broker to read its configuration anew", { withinMs: WITHIN_MS }, () =>
      this.logOf("broker").includes("Reloaded server configuration"),
    );
  }

  /** @param user The user whose credentials the node gets. */
  startNode(name: string, memberId: string, flags: readonly string[], user = `node-${name}`): ManagedProcess {
    return this.#startProcess(name, [
      ...[nodeExecutable, serviceMain("raft-node"), "--name", name, "--member-id", memberId],
      ...["--cluster", NAME, "--cluster-id", "c1", "--data-dir", join(this.directory.path, name)],
      ...["--snapshot-catchup-entries", "10", "--ballast-bytes", "0"],
      ...this.#brokerFlags(user),
      ...flags,
    ]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { broker, ...others } = Object.fromEntries(this.#processes);
    await Promise.all(Object.values(others).map((child) => child.kill()));
    await broker?.kill();
    await this.directory[Symbol.asyncDispose]();
  }

  async #startAll(): Promise<void> {
    mkdirSync(join(this.directory.path, "logs"));
    const initialMembers = "n1=a1,n2=a2,n3=a3";
    await this.allowNodes(initialMembers);
    const config = join(this.directory.path, "broker.conf");
    const listen = `listen: "${new URL(this.brokerUrl).host}"`;
    writeFileSync(config, `${listen}\nmax_payload: 8MB\ninclude "permissions.conf"\n`);
    this.#startProcess("broker", ["nats-server", "-c", config]);
    for (const [name, id] of initialMembers.split(",").map((entry) => entry.split("=") as [string, string]))
      this.startNode(name, id, ["--initial-cluster", initialMembers, "--initial-cluster-state", "new"]);
    const names = (name: string): string[] => ["--name", name, "--cluster", NAME];
    const eventSubjects = ["--event-subjects", "on"];
    this.#startProcess("fanout1", [
      ...[nodeExecutable, serviceMain("watch-fanout"), ...names("fanout1"), ...eventSubjects],
      ...this.#brokerFlags("fanout-fanout1"),
    ]);
    this.#startProcess("gateway1", [
      ...[nodeExecutable, serviceMain("kv-gateway"), ...names("gateway1")],
      ...[
        "--listen-client-urls",
        `http://${this.address}`,
        "--advertise-client-urls",
        `http://${this.address}`,
      ],
      ...this.#brokerFlags("gateway-gateway1"),
    ]);
  }

  #brokerFlags(user: string): string[] {
    return ["--nats-url", this.brokerUrl, "--broker-credentials", this.credentials(user)];
  }

  #startProcess(name: string, command: readonly string[]): ManagedProcess {
    const child = new ManagedProcess({ command, logPath: this.#logPath(name) });
    this.#processes.set(name, child);
    child.start();
    return child;
  }

  #logPath(name: string): string {
    return join(this.directory.path, "logs", `${name}.log`);
  }
}

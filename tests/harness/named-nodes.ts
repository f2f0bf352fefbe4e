import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { succeed } from "./child-process";
import { EtcdClient } from "./etcd-client";
import { eventually } from "./eventually";
import { ManagedProcess } from "./managed-process";
import { freePorts } from "./ports";
import { nodeExecutable, serviceMain } from "./repository";
import { NATS_SERVER } from "./team-brokers";
import { temporaryDirectory } from "./temporary-directory";

const QUORATE = serviceMain("quorate");
const WAIT = { withinMs: 120_000 };

/**
 * Raft-nodes that a test starts with `quorate raft-node` and flags of its own, on one broker with the
 * permissions of `broker-config`.
 */
export class NamedNodes implements AsyncDisposable {
  readonly client: EtcdClient;
  readonly #processes = new Map<string, ManagedProcess>();
  #cluster = "";

  private constructor(
    private readonly directory: Awaited<ReturnType<typeof temporaryDirectory>>,
    private readonly natsPort: number,
    private readonly address: string,
  ) {
    this.client = new EtcdClient({ address });
  }

  static async start(): Promise<NamedNodes> {
    const [natsPort, clientPort] = await freePorts(2);
    const nodes = new NamedNodes(
      await temporaryDirectory("named-nodes"),
      natsPort!,
      `127.0.0.1:${clientPort}`,
    );
    await nodes.restartAs("prod");
    return nodes;
  }

  /** Ends all processes, and starts a broker and a gateway for a cluster of this name. */
  async restartAs(cluster: string): Promise<void> {
    await this.kill(...this.#processes.keys());
    this.#cluster = cluster;
    const users = ["--nodes=all=*", "--gateways=all", "--backups=all"];
    await succeed(nodeExecutable, [
      QUORATE,
      "broker-config",
      `--cluster=${cluster}`,
      `--out=${this.path("users")}`,
      ...users,
    ]);
    writeFileSync(
      this.path("broker.conf"),
      `listen: 127.0.0.1:${this.natsPort}\ninclude "users/permissions.conf"\n`,
    );
    this.#run("broker", [NATS_SERVER, "-c", this.path("broker.conf")]);
    this.#run("gateway", [
      ...this.#commandOf("kv-gateway", "gateway"),
      `--listen-client-urls=http://${this.address}`,
      "--strict-reconfig-check=false",
    ]);
  }

  path(...names: readonly string[]): string {
    return join(this.directory.path, ...names);
  }

  start(name: string, ...flags: readonly string[]): void {
    const nodeFlags = [`--name=${name}`, `--data-dir=${this.path(name)}`, "--ballast-bytes=0"];
    this.#run(name, [...this.#commandOf("raft-node", "node"), ...nodeFlags, ...flags]);
  }

  /**
   * Starts a raft-node that must refuse.
   *
   * @returns Its log.
   */
  async refusalOf(name: string, ...flags: readonly string[]): Promise<string> {
    this.start(name, ...flags);
    await this.until(`${name} to end`, () => this.#processes.get(name)!.unrequestedExits.length > 0);
    await this.kill(name);
    return this.#logOf(name);
  }

  async kill(...names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.#processes.get(name)!.kill()));
  }

  /** Kills these nodes, and leaves each directory as empty as a new volume. */
  async wipe(...names: readonly string[]): Promise<void> {
    await this.kill(...names);
    for (const name of names) {
      rmSync(this.path(name), { recursive: true });
      mkdirSync(this.path(name, "lost+found"), { recursive: true });
    }
  }

  /** @returns The id of the backup, which is in the directory `backups`. */
  async backUp(): Promise<string> {
    this.#run("agent", [...this.#commandOf("backup-agent", "backup"), `--target=${this.path("backups")}`]);
    const [, id] = await this.until(
      "a backup",
      () => /"(?:id|backup)":"(\d[\w-]+)"/.exec(this.#logOf("agent")) ?? false,
    );
    await this.kill("agent");
    return id!;
  }

  /**
   * Waits for these members, such as "n1 n2 n3:learner", each with another id than the `former` ones.
   *
   * @returns Their ids by name.
   */
  untilMembers(expected: string, former: readonly string[] = []): Promise<Record<string, string>> {
    return this.until(`the members ${expected}`, async () => {
      const { members } = await this.client.memberList();
      const listed = members.map(({ name, isLearner }) => `${name}${isLearner ? ":learner" : ""}`);
      if (listed.sort().join(" ") !== expected) throw new Error(listed.join(" "));
      const ids = Object.fromEntries(members.map(({ name, ID }) => [name!, `${ID}`]));
      return !Object.values(ids).some((id) => former.includes(id)) && ids;
    });
  }

  untilUp(name: string): Promise<unknown> {
    return this.until(`${name} to be up`, () => this.#logOf(name).includes("member is up"));
  }

  async until<T>(what: string, attempt: () => T | false | Promise<T | false>): Promise<T> {
    try {
      return await eventually<T>(what, WAIT, attempt);
    } catch (error) {
      const logs = [...this.#processes.keys()].map((name) => `${name}: ${this.#logOf(name).slice(-1500)}`);
      throw new Error([String(error), ...logs].join("\n"), { cause: error });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.client.close();
    await this.kill(...this.#processes.keys());
    await this.directory[Symbol.asyncDispose]();
  }

  #commandOf(service: string, role: string): string[] {
    return [
      ...[
        nodeExecutable,
        QUORATE,
        service,
        `--cluster=${this.#cluster}`,
        `--nats-url=nats://127.0.0.1:${this.natsPort}`,
      ],
      `--broker-credentials=${this.path("users", "credentials", `${role}-all.nkey`)}`,
    ];
  }

  #run(name: string, command: readonly string[]): void {
    const logPath = this.path(`${name}.log`);
    writeFileSync(logPath, "");
    const child = new ManagedProcess({ command, logPath });
    this.#processes.set(name, child);
    child.start();
  }

  #logOf(name: string): string {
    return readFileSync(this.path(`${name}.log`), "utf8");
  }
}

import { existsSync, globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { brokerAccess } from "@quorate/transport-nats";

import { serviceCredentialsPath } from "../../services/quorate/src/connection/cluster-file";
import {
  requestSupervisor,
  type ControlRequest,
  type ControlResponse,
} from "../../services/quorate/src/dev/control";
import { isRunning, run, type ProcessResult } from "./child-process";
import { eventually } from "./eventually";
import { NatsCaller } from "./nats-caller";
import { freePorts } from "./ports";
import { nodeExecutable, serviceMain } from "./repository";
import { temporaryDirectory, type TemporaryDirectory } from "./temporary-directory";
import { untilWritable } from "./until-writable";

const STOP_MS = 20_000;

/** A process of the cluster, as listed in `cluster.json` by `quorate dev`. */
export interface ClusterProcess {
  readonly service: "raft-node" | "watch-fanout" | "kv-gateway" | "nats-server";
  /** For example n1, fanout1, gateway1 or broker1. */
  readonly name: string;
  /** `undefined` while the process isn't running. */
  readonly pid?: number;
  /** The command line that starts it. */
  readonly command: readonly string[];
  /** Only for raft-nodes: the member id in hexadecimal. */
  readonly memberId?: string;
  /** Only for gateways: the URL of the etcd API. */
  readonly clientUrl?: string;
  /** Only for brokers: the URL for clients. */
  readonly url?: string;
}

interface ClusterDescription {
  readonly cluster: string;
  readonly processes: readonly ClusterProcess[];
  /** Absent after the cluster was stopped. */
  readonly supervisor?: { readonly pid: number; readonly control: string };
}

export interface QuorateOptions {
  readonly members: number;
  readonly gateways?: number;
  readonly fanouts?: number;
  /** Turns event subjects on or off. Default: as in `quorate dev`. */
  readonly eventSubjects?: "on" | "off";
  /** The directory for the data. The cluster deletes it at the end. Default: a new temporary directory. */
  readonly directory?: TemporaryDirectory;
  /** A workspace with compiled services. Default: this one. */
  readonly build?: string;
  /** True: start with the data that an earlier cluster has left in `directory`. */
  readonly keepData?: boolean;
  /** More flags for `quorate dev`. Without them, the cluster has the defaults that users get. */
  readonly flags?: readonly string[];
  /** Additional environment variables for all processes. */
  readonly environment?: Readonly<Record<string, string>>;
}

/** What a test can do to a process. `start` restarts a stopped or killed process with its data. */
export type ProcessCommand = "kill" | "pause" | "resume" | "start";

/** The part of a cluster that tests use, independent of how it was started. */
export type RunningCluster = Pick<
  QuorateCluster,
  | "name"
  | "processes"
  | "process"
  | "members"
  | "address"
  | "brokerUrl"
  | "dataDir"
  | "logOf"
  | "control"
  | "untilWritable"
>;

/** The part of a cluster for tests that only send requests. */
export interface AddressedCluster extends Pick<
  RunningCluster,
  "name" | "processes" | "process" | "members" | "address" | "brokerUrl"
> {
  /**
   * Only for brokers that restrict who may ask a member for its status: opens a connection to the member's
   * broker as a user with this permission.
   */
  connectAsAdmin?(member: string): Promise<NatsCaller>;
}

/**
 * A cluster of real processes under `quorate dev`, with its own ports and data.
 *
 * Disposing of it ends all processes, even if the supervisor doesn't answer any more.
 *
 * Healing would hide corruption that a test is looking for. So disposing fails if a member has quarantined
 * data, unless the test has given `--auto-heal` itself, on or off.
 */
export class QuorateCluster implements AsyncDisposable {
  readonly #directory: TemporaryDirectory;
  readonly #seenPids = new Set<number>();
  readonly #environment: Readonly<Record<string, string>>;
  readonly #program: string;
  readonly #mayQuarantine: boolean;
  readonly dataDir: string;

  private constructor(directory: TemporaryDirectory, options: Partial<QuorateOptions>) {
    this.#directory = directory;
    this.#environment = options.environment ?? {};
    this.#program = serviceMain("quorate", options.build);
    this.#mayQuarantine = options.flags?.includes("--auto-heal") ?? false;
    this.dataDir = join(directory.path, "data");
  }

  /** @throws {Error} The cluster did not start. The message contains the output of the command. */
  static async start(options: QuorateOptions): Promise<QuorateCluster> {
    if (!existsSync(serviceMain("quorate")))
      throw new Error("Cannot start Quorate: run `npm run build` first");
    const cluster = new QuorateCluster(options.directory ?? (await temporaryDirectory("cluster")), options);
    try {
      await cluster.#startAll(options);
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  /**
   * A cluster that another process starts, with its data in `data` of `directory`. This object only observes
   * it and disposes of it.
   */
  static in(directory: TemporaryDirectory): QuorateCluster {
    return new QuorateCluster(directory, {});
  }

  async #startAll(options: QuorateOptions): Promise<void> {
    const { members, gateways = 1, fanouts = 1, eventSubjects, keepData = false, flags = [] } = options;
    const [brokerPort, ...ports] = await freePorts(gateways + 1);
    await this.#quorate([
      "dev",
      ...["--members", `${members}`, "--gateways", `${gateways}`, "--fanouts", `${fanouts}`],
      ...(eventSubjects === undefined ? [] : ["--event-subjects", eventSubjects]),
      ...["--data-dir", this.dataDir],
      ...["--client-urls", ports.map((port) => `http://127.0.0.1:${port}`).join(",")],
      ...["--detach", ...(keepData ? [] : ["--fresh"])],
      // Two clusters that start at the same time would both see port 4222 as free.
      ...(flags.includes("--nats-url") ? [] : ["--broker-port", `${brokerPort}`]),
      ...flags,
    ]);
    await this.untilWritable(20_000);
  }

  /** The cluster's name, which is the second token of its NATS subjects. */
  get name(): string {
    return this.#description().cluster;
  }

  get processes(): readonly ClusterProcess[] {
    const { processes } = this.#description();
    for (const { pid } of processes) if (pid !== undefined) this.#seenPids.add(pid);
    return processes;
  }

  process(name: string): ClusterProcess {
    const match = this.processes.find((process) => process.name === name);
    if (match === undefined) throw new Error(`The cluster has no process ${name}`);
    return match;
  }

  /** The names of the raft-nodes. */
  get members(): readonly string[] {
    return this.processes.filter(({ service }) => service === "raft-node").map(({ name }) => name);
  }

  /** The `host:port` of a gateway's etcd API. Default: the first gateway. */
  address(gateway = "gateway1"): string {
    return new URL(this.process(gateway).clientUrl ?? "").host;
  }

  get brokerUrl(): string {
    return this.process("broker1").url ?? "";
  }

  /**
   * How an additional service connects to the broker, with the secret that gives access to the internal
   * subjects.
   */
  get serviceAccess(): ReturnType<typeof brokerAccess> {
    return brokerAccess({ natsUrl: [this.brokerUrl], brokerCredentials: this.#serviceCredentials });
  }

  /** The flags that give a further service this access. */
  get serviceFlags(): readonly string[] {
    const path = this.#serviceCredentials;
    return ["--nats-url", this.brokerUrl, ...(path === undefined ? [] : ["--broker-credentials", path])];
  }

  /** Connects like a service, which may send requests to every member. */
  connectAsAdmin(): Promise<NatsCaller> {
    const { authenticator } = this.serviceAccess;
    return NatsCaller.connect(this.brokerUrl, authenticator && { authenticator });
  }

  /** The complete log of a process, including all restarts. */
  logOf(name: string): string {
    return readFileSync(join(this.dataDir, "logs", `${name}.log`), "utf8");
  }

  /**
   * Kills, pauses, resumes or starts a process. After "kill" the process has ended; after "start" it may
   * still be starting.
   */
  async control(verb: ProcessCommand, name: string): Promise<void> {
    const { pid } = this.process(name);
    const { ok, message } = await this.#requestSupervisor({ command: verb, name });
    if (!ok) throw new Error(`Cannot ${verb} ${name}: ${message}`);
    if (pid !== undefined && verb === "kill") {
      await eventually(`${name} to end`, { withinMs: 10_000 }, () => !isRunning(pid));
    }
  }

  /**
   * Adds a member. Returns when it has caught up and is a voter, or a learner.
   *
   * @returns Its name.
   */
  async addMember(kind: "voter" | "learner" = "voter"): Promise<string> {
    const before = new Set(this.members);
    const flags = kind === "learner" ? ["--learner"] : [];
    await this.#quorate(["dev", "add", ...flags, "--data-dir", this.dataDir]);
    return this.members.find((name) => !before.has(name)) ?? "";
  }

  /** Removes a member. Returns when the member and its data are deleted. */
  async removeMember(name: string): Promise<void> {
    await this.#quorate(["dev", "remove", name, "--data-dir", this.dataDir]);
  }

  /**
   * Waits until a write is acknowledged.
   *
   * @returns The milliseconds that this took.
   */
  async untilWritable(withinMs: number): Promise<number> {
    return await untilWritable(this.address(), withinMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (existsSync(this.#descriptionPath)) {
      const pids = [...this.processes.flatMap(({ pid }) => pid ?? []), ...this.#seenPids];
      // Only if the supervisor is gone or hangs. Otherwise other processes may already have these ids.
      if (!(await this.#killAll())) for (const pid of pids) if (isRunning(pid)) process.kill(pid, "SIGKILL");
    }
    const quarantined = globSync("*/{set-aside,state.damaged}-*", { cwd: this.dataDir });
    await this.#directory[Symbol.asyncDispose]();
    if (quarantined.length > 0 && !this.#mayQuarantine)
      throw new Error(`Members have found damage that the test didn't expect: ${quarantined.join(", ")}`);
  }

  /**
   * Kills all processes and ends their supervisor. Nobody needs the data any more, so no process has to stop
   * gracefully.
   *
   * @returns False if the supervisor did not do it.
   */
  async #killAll(): Promise<boolean> {
    const { supervisor, processes } = this.#description();
    if (supervisor === undefined) return true;
    const stopped = Promise.all(
      processes.map(({ name }) => this.#requestSupervisor({ command: "kill", name })),
    )
      .then(() => this.#requestSupervisor({ command: "stop" }))
      .then(
        ({ ok }) => ok,
        () => false,
      );
    return await Promise.race([stopped, pause(STOP_MS, false, { ref: false })]);
  }

  /** `undefined` if the broker asks for no secret. */
  get #serviceCredentials(): string | undefined {
    const path = serviceCredentialsPath(this.dataDir);
    return existsSync(path) ? path : undefined;
  }

  get #descriptionPath(): string {
    return join(this.dataDir, "cluster.json");
  }

  #description(): ClusterDescription {
    return JSON.parse(readFileSync(this.#descriptionPath, "utf8")) as ClusterDescription;
  }

  /**
   * Sends a request to the supervisor, as `quorate dev kill` and others do. Starting such a command would
   * take half a second of CPU time.
   */
  #requestSupervisor(request: ControlRequest): Promise<ControlResponse> {
    const { supervisor } = this.#description();
    if (supervisor === undefined) throw new Error("The cluster was stopped");
    return requestSupervisor(supervisor.control, request);
  }

  async #quorate(args: readonly string[]): Promise<void> {
    const { exitCode, stdout, stderr } = await this.#attempt(args, 60_000);
    if (exitCode !== 0) throw new Error(`quorate ${args.join(" ")} failed (${exitCode})\n${stdout}${stderr}`);
  }

  #attempt(args: readonly string[], timeoutMs: number): Promise<ProcessResult> {
    return run(nodeExecutable, [this.#program, ...args], {
      timeoutMs,
      environment: this.#environment,
    });
  }
}

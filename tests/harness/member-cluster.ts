import { spawn, type ChildProcess } from "node:child_process";
import { rm } from "node:fs/promises";
import { join } from "node:path";

import { freeze } from "@quorate/testing";
import { clientTls, memberTlsFlags } from "./certificate-directory";
import type { AdvertisedHost } from "./advertised-host";
import { CapturedOutput, inheritedEnvironment, killAndWait, run, type ProcessResult } from "./child-process";
import { EtcdClient } from "./etcd-client";
import { eventually } from "./eventually";
import { freePorts } from "./ports";
import { nodeExecutable, serviceMain } from "./repository";
import { temporaryDirectory, type TemporaryDirectory } from "./temporary-directory";

/** The addresses, the data directory and the command line of one member. */
export interface MemberPlan {
  readonly name: string;
  /** The `host:port` of its gateway. */
  readonly address: string;
  /** The address at which the other members reach it. */
  readonly peerUrl: string;
  /** The address of its broker, for applications. */
  readonly natsUrl: string;
  readonly dataDir: string;
  /** The arguments after `quorate member`. */
  readonly flags: readonly string[];
  readonly environment: Readonly<Record<string, string>> | undefined;
}

export interface MemberClusterOptions {
  /** The number of initial members. */
  readonly members: number;
  /** Flags for all members. */
  readonly flags?: readonly string[];
  /** Whether all URLs are https, or only those for the other members. */
  readonly isEncrypted?: boolean | "peers";
  /**
   * A directory with the files of `writeCertificates`. All URLs are https then, and clients and peers need
   * certificates.
   */
  readonly certificates?: string | undefined;
  readonly natsScheme?: "nats" | "tls";
  /** Where the members reach each other. Default: 127.0.0.1. */
  readonly advertised?: AdvertisedHost;
  /** The path of the program. Default: that of this version. */
  readonly program?: string;
  /** Environment variables in addition to those of this process. */
  readonly environment?: Readonly<Record<string, string>>;
}

/**
 * Flags for a small ballast file. By default each member would write and sync 64 MiB, ten seconds after its
 * start.
 */
export const SMALL_BALLAST = ["--ballast-bytes", `${1024 * 1024}`];

const TOKEN = "stacked";
/** The number of ports of a member: for clients, for peers, of its broker, and for direct connections. */
const PORTS_PER_MEMBER = 4;
const ALL_SERVE_MS = 60_000;

/**
 * A cluster in which each member is a single `quorate member` process with its own broker. The members are
 * not started at first.
 */
export class MemberCluster implements AsyncDisposable {
  /** All processes, also those of a member that was started again while they still ran. */
  readonly #children: ChildProcess[] = [];
  readonly #programs = new Map<string, string>();
  readonly #archives = new Map<string, string>();
  readonly #workingDirectories = new Map<string, string>();
  readonly #earlierLogs = new Map<string, string>();
  readonly #running = new Map<string, { readonly child: ChildProcess; readonly output: CapturedOutput }>();

  private constructor(
    private readonly directory: TemporaryDirectory,
    readonly plans: readonly MemberPlan[],
    private readonly options: MemberClusterOptions,
  ) {}

  /**
   * Chooses the ports, directories and flags of all members, without starting them.
   *
   * @param spare The number of additional members that may join later.
   */
  static async plan(options: MemberClusterOptions, spare = 0): Promise<MemberCluster> {
    const directory = await temporaryDirectory("members");
    const ports = await freePorts((options.members + spare) * PORTS_PER_MEMBER);
    const { advertised, certificates } = options;
    const scheme = options.isEncrypted === true || certificates !== undefined ? "https" : "http";
    const peerScheme = options.isEncrypted === "peers" ? "https" : scheme;
    const endpoints = Array.from({ length: options.members + spare }, (_, index) => {
      const [client, peer, nats, direct] = ports.slice(PORTS_PER_MEMBER * index) as [
        number,
        number,
        number,
        number,
      ];
      return {
        name: `m${index + 1}`,
        address: `127.0.0.1:${client}`,
        listenPeerUrl: `${peerScheme}://127.0.0.1:${peer}`,
        peerUrl: `${peerScheme}://${advertised?.host ?? "127.0.0.1"}:${peer}`,
        natsUrl: `${options.natsScheme ?? "nats"}://127.0.0.1:${nats}`,
        environment: advertised && { QUORATE_DIRECT_CONNECTIONS: `${direct}` },
        forwarded: [peer, direct],
      };
    });
    for (const port of endpoints.flatMap(({ forwarded }) => forwarded)) await advertised?.open(port);
    const initialCluster = (count: number): string =>
      endpoints
        .slice(0, count)
        .map(({ name, peerUrl }) => `${name}=${peerUrl}`)
        .join();
    const plans = endpoints.map(({ name, address, listenPeerUrl, peerUrl, natsUrl, environment }, index) => {
      const dataDir = join(directory.path, name);
      const clientUrl = `${scheme}://${address}`;
      const isInitialMember = index < options.members;
      return {
        name,
        address,
        peerUrl,
        natsUrl,
        dataDir,
        environment,
        flags: [
          ...["--name", name, "--data-dir", dataDir, "--initial-cluster-token", TOKEN],
          ...["--listen-client-urls", clientUrl, "--advertise-client-urls", clientUrl],
          ...["--listen-peer-urls", listenPeerUrl, "--initial-advertise-peer-urls", peerUrl],
          ...["--initial-cluster", initialCluster(isInitialMember ? options.members : index + 1)],
          ...["--initial-cluster-state", isInitialMember ? "new" : "existing"],
          ...["--listen-nats-url", natsUrl],
          ...(certificates === undefined ? [] : memberTlsFlags(certificates)),
          ...(options.flags ?? []),
        ],
      };
    });
    return new MemberCluster(directory, plans, options);
  }

  /** The names of the initial members. */
  get initialMembers(): readonly string[] {
    return this.plans.slice(0, this.options.members).map(({ name }) => name);
  }

  planOf(name: string): MemberPlan {
    return this.plans.find((plan) => plan.name === name)!;
  }

  /** Changes how the member is started from now on. */
  replan(name: string, changes: Pick<MemberPlan, "flags" | "environment">): void {
    Object.assign(this.planOf(name), changes);
  }

  /**
   * Lets the member run another build from its next start on.
   *
   * @param program The path of its `quorate`.
   */
  install(name: string, program: string): void {
    this.#programs.set(name, program);
  }

  /** Lets the member run an unpacked archive from its next start on, with its Node and its broker. */
  installArchive(name: string, directory: string): void {
    this.#archives.set(name, directory);
  }

  /** Gives the member this working directory from its next start on. */
  runIn(name: string, directory: string): void {
    this.#workingDirectories.set(name, directory);
  }

  /** The cluster's name, as its native clients use it. */
  get name(): string {
    return TOKEN;
  }

  /**
   * Returns the leader, once all initial members are serving, agree on it and know each other's addresses.
   */
  async leader(): Promise<string> {
    const tls = clientTls(this.options.certificates);
    const clients = this.initialMembers.map(
      (name) => new EtcdClient({ address: this.planOf(name).address, tls }),
    );
    try {
      return await eventually("the members to agree on a leader", { withinMs: ALL_SERVE_MS }, async () => {
        const statuses = await Promise.all(clients.map((client) => client.status(1000)));
        const [leader, ...others] = new Set(statuses.map((status) => `${status.leader}`));
        if (others.length > 0) return undefined;
        const ids = statuses.map(({ header }) => `${header?.memberId}`);
        if (!(await knowEachOther(clients, ids))) return undefined;
        return this.initialMembers[statuses.findIndex(({ header }) => `${header?.memberId}` === leader)];
      });
    } finally {
      for (const client of clients) client.close();
    }
  }

  /**
   * Starts a member.
   *
   * @param extraFlags Flags that override those of the plan.
   */
  start(name: string, ...extraFlags: readonly string[]): void {
    const { flags, environment } = this.planOf(name);
    const args = ["member", ...SMALL_BALLAST, ...flags, ...extraFlags];
    const env = { ...inheritedEnvironment(), ...this.options.environment, ...environment };
    const archive = this.#archives.get(name);
    // The script `bin/quorate` gives Node this flag too. Without it, a member starts twice.
    const [program, ...nodeArgs] =
      archive === undefined
        ? [nodeExecutable, "--max-semi-space-size=8", this.#programOf(name)]
        : [join(archive, "bin/quorate")];
    const child = spawn(program, [...nodeArgs, ...args], {
      stdio: ["ignore", "pipe", "pipe"],
      env,
      cwd: this.#workingDirectories.get(name),
    });
    this.#children.push(child);
    this.#earlierLogs.set(name, `${this.earlierLogOf(name)}${this.logOf(name)}`);
    this.#running.set(name, { child, output: new CapturedOutput(child) });
  }

  startInitialMembers(): void {
    for (const name of this.initialMembers) this.start(name);
  }

  /** The log since the last start. */
  logOf(name: string): string {
    const output = this.#running.get(name)?.output;
    return `${output?.stdout ?? ""}${output?.stderr ?? ""}`;
  }

  /** The log of all earlier starts. */
  earlierLogOf(name: string): string {
    return this.#earlierLogs.get(name) ?? "";
  }

  signal(name: string, signal: NodeJS.Signals): void {
    const child = this.#running.get(name)?.child;
    if (signal === "SIGSTOP" && !this.hasEnded(name)) freeze(child!.pid!);
    else child?.kill(signal);
  }

  hasEnded(name: string): boolean {
    const child = this.#running.get(name)?.child;
    return child?.exitCode !== null || child.signalCode !== null;
  }

  pidOf(name: string): number | undefined {
    return this.#running.get(name)?.child.pid;
  }

  /**
   * Waits until the member has ended by itself.
   *
   * @returns Its exit code, or the signal of which it died.
   */
  async ended(name: string): Promise<number | NodeJS.Signals | null> {
    const { child } = this.#running.get(name)!;
    if (child.exitCode === null && child.signalCode === null)
      await new Promise((resolve) => void child.once("exit", resolve));
    return child.exitCode ?? child.signalCode;
  }

  /** Kills the member together with its broker, like a power loss of its host. */
  async kill(name: string): Promise<void> {
    await killAndWait(this.#running.get(name)!.child);
  }

  /**
   * Stops the member with SIGTERM.
   *
   * @returns "SIGTERM", of which a member dies after a graceful stop, or else its exit code.
   */
  async stop(name: string): Promise<number | NodeJS.Signals | null> {
    const { child } = this.#running.get(name)!;
    await killAndWait(child, "SIGTERM");
    return child.exitCode ?? child.signalCode;
  }

  async wipe(name: string): Promise<void> {
    await rm(this.planOf(name).dataDir, { recursive: true });
  }

  /** Runs a member that is expected to end soon by itself. */
  runToEnd(
    args: readonly string[],
    environment: Readonly<Record<string, string>> = {},
  ): Promise<ProcessResult> {
    return run(nodeExecutable, [this.#program, "member", ...args], {
      timeoutMs: 60_000,
      environment,
    });
  }

  /** Runs `quorate takeover check` or `prepare` with the flags of a member. */
  takeover(
    name: string,
    ...commandAndFlags: readonly string[]
  ): {
    readonly child: ChildProcess;
    readonly output: CapturedOutput;
    readonly ended: Promise<ProcessResult>;
  } {
    const [command = "", ...extraFlags] = commandAndFlags;
    const args = [this.#programOf(name), "takeover", command, ...this.planOf(name).flags, ...extraFlags];
    const child = spawn(nodeExecutable, args, { stdio: ["ignore", "pipe", "pipe"] });
    const output = new CapturedOutput(child);
    this.#children.push(child);
    const ended = new Promise<ProcessResult>((resolve) => {
      child.once("close", (exitCode, signal) =>
        resolve({ exitCode, signal, stdout: output.stdout, stderr: output.stderr }),
      );
    });
    return { child, output, ended };
  }

  #programOf(name: string): string {
    return this.#programs.get(name) ?? this.#program;
  }

  get #program(): string {
    return this.options.program ?? serviceMain("quorate");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#children.map((child) => killAndWait(child)));
    await this.directory[Symbol.asyncDispose]();
  }
}

/**
 * Whether all these members have published their client URLs. Members serve a moment before that, and until
 * then they count as members that have never run.
 */
async function knowEachOther(clients: readonly EtcdClient[], ids: readonly string[]): Promise<boolean> {
  // With users, the list needs a login. Such a cluster has run for long enough.
  const lists = await Promise.all(clients.map((client) => client.memberList().catch(() => undefined)));
  return lists.every(
    (list) => !list?.members.some(({ ID, clientURLs }) => ids.includes(`${ID}`) && !clientURLs?.length),
  );
}

import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";

import { EtcdClient, etcdMethods, type EtcdClientOptions } from "./etcd-client";
import { eventually } from "./eventually";
import { ManagedProcess } from "./managed-process";
import { LinkedBrokers, type BrokerTls, type Route } from "./linked-brokers";
import { SMALL_BALLAST } from "./member-cluster";
import { clientTls } from "./certificate-directory";
import { freePorts } from "./ports";
import type { ClusterProcess, ProcessCommand, RunningCluster } from "./quorate-cluster";
import { nodeExecutable, serviceMain } from "./repository";
import { TcpLink } from "./tcp-link";
import { temporaryDirectory, type TemporaryDirectory } from "./temporary-directory";
import { untilWritable } from "./until-writable";

export interface LinkedClusterOptions {
  readonly members: number;
  /**
   * The number of brokers. The members are spread over them round-robin. Fan-outs and gateways know all of
   * them.
   */
  readonly brokers: number;
  readonly gateways: number;
  readonly fanouts: number;
  /** Whether services use direct connections. If false, all messages pass the brokers. */
  readonly direct: boolean;
  /** More flags for raft-nodes. */
  readonly nodeFlags?: readonly string[];
  /** More flags for gateways. */
  readonly gatewayFlags?: readonly string[];
  /**
   * The path of `certificatesDirectory`. With it, brokers and gateways demand certificates, and each initial
   * member names its gateway.
   */
  readonly certificates?: string;
  /**
   * Returns additional environment variables for the raft-node with this name.
   *
   * @param membersDir The parent of its data directory.
   */
  readonly environmentOf?: (membersDir: string, name: string) => Readonly<Record<string, string>>;
}

/** The connection between a process and a broker. */
export interface BrokerLink {
  readonly process: string;
  readonly broker: string;
  readonly link: TcpLink;
}

interface ServiceProcess extends Omit<ClusterProcess, "pid" | "command"> {
  readonly supervised: ManagedProcess;
}

const NAME = "chaos";
/** The address that members advertise, where the links listen. The members themselves listen at 127.0.0.1. */
const DIRECT_HOST = "127.0.0.2";
const JOIN_WITHIN_MS = 60_000;
/** The deadline for the start. It is long, because many processes start at once on a busy machine. */
const START_WITHIN_MS = 90_000;

/**
 * A cluster of real processes with clustered brokers. All connections, except those of clients to gateways,
 * use links that can be broken. `quorate dev` has only one broker and no such links.
 */
export class LinkedCluster implements RunningCluster, AsyncDisposable {
  readonly #services: ServiceProcess[] = [];
  readonly links: BrokerLink[] = [];
  /** The links for direct connections to the members, which bypass the brokers. */
  readonly directLinks: TcpLink[] = [];
  readonly #directPorts = new Map<string, number>();
  readonly #clusterId = randomId();
  #initialMembers: readonly { readonly name: string; readonly memberId: string }[] = [];
  #gatewayPorts: readonly number[] = [];
  #joinedCount = 0;

  private constructor(
    private readonly options: LinkedClusterOptions,
    private readonly directory: TemporaryDirectory,
    private readonly brokers: LinkedBrokers,
  ) {}

  /** @throws {NotInTimeError} The cluster accepts no writes. */
  static async start(options: LinkedClusterOptions): Promise<LinkedCluster> {
    const directory = await temporaryDirectory("linked");
    const logs = join(directory.path, "logs");
    for (const path of [logs, join(directory.path, "members")]) mkdirSync(path, { recursive: true });
    const brokers = await LinkedBrokers.start(
      options.brokers,
      directory.path,
      logs,
      tlsFiles(options, "peer"),
    );
    const cluster = new LinkedCluster(options, directory, brokers);
    try {
      await cluster.#startAll();
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  readonly name = NAME;

  get dataDir(): string {
    return this.directory.path;
  }

  get routes(): readonly Route[] {
    return this.brokers.routes;
  }

  get brokerUrl(): string {
    return this.brokers.brokers.map(({ url }) => url).join(",");
  }

  get processes(): readonly ClusterProcess[] {
    const brokers = this.brokers.brokers.map(({ name, url, process }) => {
      return { service: "nats-server", name, url, ...pidAndCommand(process) } as const;
    });
    return [
      ...brokers,
      ...this.#services.map(({ supervised, ...description }) => ({
        ...description,
        ...pidAndCommand(supervised),
      })),
    ];
  }

  get members(): readonly string[] {
    return this.namesOf("raft-node");
  }

  /**
   * Links that must be broken to separate a process from others. Direct ones are shared, so all of them are
   * among these.
   */
  linksOf(process: string): readonly TcpLink[] {
    const brokerLinks = this.links.filter((entry) => entry.process === process);
    return [...brokerLinks.map(({ link }) => link), ...this.directLinks];
  }

  namesOf(service: ClusterProcess["service"]): readonly string[] {
    return this.processes.filter((process) => process.service === service).map(({ name }) => name);
  }

  process(name: string): ClusterProcess {
    const match = this.processes.find((process) => process.name === name);
    if (match === undefined) throw new Error(`The cluster has no process ${name}`);
    return match;
  }

  supervisorOf(name: string): ManagedProcess {
    const service = this.#services.find((entry) => entry.name === name)?.supervised;
    const supervised = service ?? this.brokers.brokers.find((broker) => broker.name === name)?.process;
    if (supervised === undefined) throw new Error(`The cluster has no process ${name}`);
    return supervised;
  }

  address(gateway = "gateway1"): string {
    return new URL(this.process(gateway).clientUrl ?? "").host;
  }

  memberDir(name: string): string {
    return join(this.#membersDir, name);
  }

  get #membersDir(): string {
    return join(this.dataDir, "members");
  }

  logOf(name: string): string {
    return readFileSync(join(this.dataDir, "logs", `${name}.log`), "utf8");
  }

  /**
   * Starts, kills, pauses or resumes a process. Unlike `quorate dev`, it does nothing if the command doesn't
   * fit the state of the process.
   */
  async control(verb: ProcessCommand, name: string): Promise<void> {
    const supervised = this.supervisorOf(name);
    switch (verb) {
      case "start":
        return supervised.start();
      case "kill":
        return supervised.kill();
      case "pause":
        return supervised.pause();
      case "resume":
        return supervised.resume();
    }
  }

  untilWritable(withinMs: number): Promise<number> {
    return untilWritable(this.address(), withinMs, this.#clientOptions);
  }

  /** Resumes and starts all processes, and repairs all links. */
  healAll(): void {
    for (const { link } of [...this.links, ...this.routes]) link.heal();
    for (const link of this.directLinks) link.heal();
    for (const { name } of this.processes) {
      const supervised = this.supervisorOf(name);
      supervised.resume();
      supervised.start();
    }
  }

  /**
   * Adds a learner. Returns when it is running and its name is known in the cluster.
   *
   * @returns Its name and id.
   */
  async addLearner(
    ...flags: readonly string[]
  ): Promise<{ readonly name: string; readonly memberId: string }> {
    const name = `joined${(this.#joinedCount += 1)}`;
    const client = new EtcdClient({ address: this.address(), ...this.#clientOptions });
    try {
      const { member } = await client.call(etcdMethods.memberAdd, {
        peerURLs: [`nats://${name}:4222`],
        isLearner: true,
      });
      const memberId = BigInt(String(member?.ID)).toString(16);
      await this.#startMember({ name, memberId }, this.#joinedCount, [
        "--initial-cluster-state",
        "join",
        ...flags,
      ]);
      await eventually(`${name} to be listed`, { withinMs: JOIN_WITHIN_MS, everyMs: 100 }, async () =>
        (await client.memberList()).members.some((listed) => listed.name === name),
      );
      return { name, memberId };
    } finally {
      client.close();
    }
  }

  /** Ends the process of a removed member, and deletes its data. */
  async forget(name: string): Promise<void> {
    await this.supervisorOf(name).kill();
    this.#services.splice(
      this.#services.findIndex((entry) => entry.name === name),
      1,
    );
    rmSync(this.memberDir(name), { recursive: true, force: true });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#services.map(({ supervised }) => supervised.kill()));
    await this.brokers[Symbol.asyncDispose]();
    for (const link of [...this.links.map(({ link }) => link), ...this.directLinks])
      await link[Symbol.asyncDispose]();
    await this.directory[Symbol.asyncDispose]();
  }

  async #startAll(): Promise<void> {
    const { members, fanouts, gateways } = this.options;
    this.#initialMembers = Array.from({ length: members }, (_, index) => {
      return { name: `n${index + 1}`, memberId: randomId() };
    });
    this.#gatewayPorts = await freePorts(gateways);
    for (const [index, member] of this.#initialMembers.entries())
      await this.#startMember(member, index, this.#initialClusterFlags("new"));
    for (let index = 0; index < fanouts; index += 1) await this.#startFanout(`fanout${index + 1}`);
    for (let index = 0; index < gateways; index += 1) await this.#startGateway(`gateway${index + 1}`, index);
    for (const gateway of this.namesOf("kv-gateway"))
      await untilWritable(this.address(gateway), START_WITHIN_MS, this.#clientOptions);
    // From now on, a member without data has lost them and must not vote like a new member.
    for (const [index, { name, memberId }] of this.#initialMembers.entries()) {
      const url = await this.#urlOf(name, index);
      this.supervisorOf(name).replan({
        command: this.#nodeCommand(name, memberId, url, this.#initialClusterFlags("existing")),
      });
    }
  }

  get #clientOptions(): Pick<EtcdClientOptions, "tls"> {
    const { certificates } = this.options;
    return certificates === undefined ? {} : { tls: clientTls(certificates) };
  }

  #clientUrl(gateway: number): string {
    const scheme = this.options.certificates === undefined ? "http" : "https";
    return `${scheme}://127.0.0.1:${this.#gatewayPorts[gateway]}`;
  }

  #initialClusterFlags(state: "new" | "existing"): readonly string[] {
    const initial = this.#initialMembers.map(({ name, memberId }) => `${name}=${memberId}`).join(",");
    return ["--initial-cluster", initial, "--initial-cluster-state", state];
  }

  async #startMember(
    member: { readonly name: string; readonly memberId: string },
    index: number,
    flags: readonly string[],
  ): Promise<void> {
    const { name, memberId } = member;
    const url = await this.#urlOf(name, index);
    const environment = this.options.environmentOf?.(this.#membersDir, name) ?? {};
    const [port = 0] = await freePorts(1);
    this.directLinks.push(await TcpLink.open(port, { host: DIRECT_HOST, port }));
    this.#directPorts.set(name, port);
    const command = this.#nodeCommand(name, memberId, url, flags);
    this.#startService({ service: "raft-node", name, memberId }, command, environment);
  }

  #nodeCommand(name: string, memberId: string, url: string, flags: readonly string[]): readonly string[] {
    const index = this.#initialMembers.findIndex((initialMember) => initialMember.name === name);
    const namesGateway = this.options.certificates !== undefined && index in this.#gatewayPorts;
    return [
      ...[nodeExecutable, serviceMain("raft-node")],
      ...["--name", name, "--member-id", memberId, "--cluster", NAME, "--cluster-id", this.#clusterId],
      ...["--data-dir", this.memberDir(name), "--nats-url", url],
      ...[
        "--direct-connections",
        this.options.direct ? `${DIRECT_HOST}:${this.#directPorts.get(name)}` : "off",
      ],
      ...SMALL_BALLAST,
      ...(namesGateway ? ["--advertise-client-urls", this.#clientUrl(index)] : []),
      ...brokerLogin(this.options),
      ...flags,
      ...(this.options.nodeFlags ?? []),
    ];
  }

  async #startFanout(name: string): Promise<void> {
    const urls = await this.#allUrls(name);
    const flags = ["--name", name, "--cluster", NAME, "--nats-url", urls, ...brokerLogin(this.options)];
    this.#startService({ service: "watch-fanout", name }, [
      nodeExecutable,
      serviceMain("watch-fanout"),
      ...flags,
    ]);
  }

  async #startGateway(name: string, index: number): Promise<void> {
    const clientUrl = this.#clientUrl(index);
    const tls = tlsFiles(this.options, "server");
    const home = this.#initialMembers[index % this.#initialMembers.length]!.memberId;
    const flags = [
      ...["--name", name, "--cluster", NAME, "--nats-url", await this.#allUrls(name)],
      ...["--listen-client-urls", clientUrl, "--advertise-client-urls", clientUrl, "--home-member", home],
      ...(tls === undefined ? [] : [...tlsFlags("", tls), "--client-cert-auth"]),
      ...brokerLogin(this.options),
      ...(this.options.gatewayFlags ?? []),
    ];
    const command = [nodeExecutable, serviceMain("kv-gateway"), ...flags];
    this.#startService({ service: "kv-gateway", name, clientUrl }, command);
  }

  #startService(
    description: Omit<ServiceProcess, "supervised">,
    command: readonly string[],
    environment: Readonly<Record<string, string>> = {},
  ): void {
    const logPath = join(this.dataDir, "logs", `${description.name}.log`);
    const supervised = new ManagedProcess({ command, logPath, environment });
    this.#services.push({ ...description, supervised });
    supervised.start();
  }

  #urlOf(process: string, index: number): Promise<string> {
    return this.#linkUrl(process, index % this.brokers.brokers.length);
  }

  async #allUrls(process: string): Promise<string> {
    const urls = await Promise.all(this.brokers.brokers.map((_, index) => this.#linkUrl(process, index)));
    return urls.join(",");
  }

  /** Returns the address of a link from a process to a broker. The link is opened on first use. */
  async #linkUrl(process: string, brokerIndex: number): Promise<string> {
    const { name: broker, clientPort } = this.brokers.brokers[brokerIndex]!;
    let brokerLink = this.links.find((entry) => entry.process === process && entry.broker === broker);
    if (brokerLink === undefined) {
      brokerLink = { process, broker, link: await TcpLink.open(clientPort) };
      this.links.push(brokerLink);
    }
    return `nats://127.0.0.1:${brokerLink.link.port}`;
  }
}

function tlsFiles({ certificates }: LinkedClusterOptions, name: "peer" | "server"): BrokerTls | undefined {
  if (certificates === undefined) return undefined;
  const path = (file: string): string => join(certificates, file);
  return { cert: path(`${name}.crt`), key: path(`${name}.key`), trustedCa: path("ca.crt") };
}

function tlsFlags(prefix: string, { cert, key, trustedCa }: BrokerTls): string[] {
  return [`--${prefix}cert-file`, cert, `--${prefix}key-file`, key, `--${prefix}trusted-ca-file`, trustedCa];
}

function brokerLogin(options: LinkedClusterOptions): string[] {
  const tls = tlsFiles(options, "peer");
  return tls === undefined ? [] : tlsFlags("broker-", tls);
}

function pidAndCommand(supervised: ManagedProcess): Pick<ClusterProcess, "pid" | "command"> {
  const { pid, command } = supervised;
  return { command, ...(pid === undefined ? {} : { pid }) };
}

function randomId(): string {
  return randomBytes(7).toString("hex").replace(/^0+/, "1");
}

import { spawn, type ChildProcess, type StdioOptions } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { createServer, type AddressInfo, type Server } from "node:net";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { CapturedOutput, killAndWait, run, succeed, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { SMALL_BALLAST } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

const COMMAND_MS = 60_000;
const QUORATE = [nodeExecutable, "--max-semi-space-size=8", serviceMain("quorate")];

/**
 * A machine with namespaces of its own for the network and for mounts. Its interface is `eth0`, and it has no
 * route out.
 */
export class Host {
  #member: { readonly child: ChildProcess; readonly output: CapturedOutput } | undefined;
  readonly #children = new Set<ChildProcess>();
  readonly #forwarders: Server[] = [];

  private constructor(
    readonly name: string,
    /** Keeps the namespaces alive, until this process closes its input or ends. */
    private readonly holder: ChildProcess,
    private readonly directory: string,
  ) {}

  static async create(name: string, directory: string): Promise<Host> {
    const holder = spawn("unshare", ["--net", "--mount", "cat"], { stdio: ["pipe", "ignore", "ignore"] });
    await eventually("the namespaces to exist", { withinMs: COMMAND_MS }, () =>
      readFileSync(`/proc/${holder.pid}/comm`, "utf8") === "cat\n" ? true : undefined,
    );
    return new Host(name, holder, directory);
  }

  get pid(): number {
    return this.holder.pid!;
  }

  /** Of the member, since its last start. */
  get log(): string {
    return `${this.#member?.output.stdout}${this.#member?.output.stderr}`;
  }

  /** @throws {Error} The script has failed. */
  async shell(script: string): Promise<string> {
    const { exitCode, stdout, stderr } = await this.run("bash", "-ec", script);
    if (exitCode !== 0) throw new Error(`${this.name}: ${script}: ${stderr}`);
    return stdout;
  }

  run(...command: string[]): Promise<ProcessResult> {
    return run("nsenter", this.#enter(command), { timeoutMs: COMMAND_MS });
  }

  /** Returns a command that runs `command` on this host. */
  inside(command: readonly string[]): string[] {
    return ["nsenter", ...this.#enter(command)];
  }

  /** Starts a program that ends with this host at the latest. */
  spawn(command: readonly string[], stdio: StdioOptions): ChildProcess {
    const child = spawn("nsenter", this.#enter(command), { stdio });
    this.#children.add(child.once("exit", () => this.#children.delete(child)));
    return child;
  }

  /**
   * Lets this process call a port like a client on this host, whatever is cut. A route would change the
   * machine's network.
   *
   * @returns The `127.0.0.1:PORT` to call.
   */
  async forward(port: number, localPort = 0): Promise<string> {
    const server = createServer({ pauseOnConnect: true, noDelay: true }, (socket) => {
      this.spawn(["socat", "FD:0", `TCP:127.0.0.1:${port},nodelay`], [socket, "ignore", "ignore"]);
      socket.destroy(); // socat has its own copy
    });
    this.#forwarders.push(server);
    await once(server.listen(localPort, "127.0.0.1"), "listening");
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  /** Runs a command of `quorate` against the member on this host. */
  quorate(...words: string[]): Promise<ProcessResult> {
    return this.run(...QUORATE, ...words, "--endpoints", "127.0.0.1:2379");
  }

  /**
   * Starts a member as the chart does, with `0.0.0.0` for all addresses.
   *
   * @param address As the host of a URL.
   */
  startMember(address: string, ...flags: string[]): void {
    this.#startStore([...QUORATE, "member", ...SMALL_BALLAST], address, flags);
  }

  /** Like {@link startMember}, for a member of etcd. */
  startEtcd(address: string, ...flags: string[]): void {
    this.#startStore([process.env["ETCD_PROGRAM"] ?? "etcd"], address, flags);
  }

  #startStore(program: readonly string[], address: string, flags: readonly string[]): void {
    const command = [
      ...[...program, "--name", this.name, "--data-dir", join(this.directory, this.name)],
      ...["--listen-client-urls", "http://0.0.0.0:2379", "--advertise-client-urls", `http://${address}:2379`],
      ...[
        "--listen-peer-urls",
        "http://0.0.0.0:2380",
        "--initial-advertise-peer-urls",
        `http://${address}:2380`,
      ],
      ...flags,
    ];
    const child = this.spawn(command, ["ignore", "pipe", "pipe"]);
    this.#member = { child, output: new CapturedOutput(child) };
  }

  /** Waits until a write through the member on this host is acknowledged. */
  async serves(): Promise<void> {
    await eventually(`${this.name} to serve`, { withinMs: COMMAND_MS, everyMs: 1000 }, async () => {
      const { exitCode, stderr } = await this.quorate("put", "served", this.name);
      if (exitCode !== 0) throw new Error(`${stderr}${this.log.slice(-2000)}`);
      return true;
    });
  }

  async stopMember(signal?: NodeJS.Signals): Promise<void> {
    if (this.#member !== undefined) await killAndWait(this.#member.child, signal);
  }

  async end(): Promise<void> {
    for (const server of this.#forwarders) server.close();
    await Promise.all([...this.#children].map((child) => killAndWait(child)));
    await killAndWait(this.holder);
  }

  #enter(command: readonly string[]): string[] {
    return ["--target", `${this.pid}`, "--net", "--mount", "--", ...command];
  }
}

/** The link between a site and the central switch. Both directions are alike. */
export interface Uplink {
  /** A round trip between two sites takes twice the sum of their delays. */
  readonly delayMs: number;
  /** As `tc` reads it, such as "10mbit". */
  readonly rate: string;
}

const switchOf = (site?: string): string => (site === undefined ? "switch" : `site-${site}`);
const queueOf = (rate: string): string => `root tbf rate ${rate} burst 32k latency 100ms`;

/**
 * Hosts at one central switch, or at the switches of sites that are linked to it. All are in one subnet. It
 * needs root, and changes nothing of this machine's network.
 */
export class TestNetwork implements AsyncDisposable {
  readonly #hosts: Host[] = [];

  private constructor(
    private readonly directory: TemporaryDirectory,
    private readonly bridge: Host,
  ) {}

  static async create(): Promise<TestNetwork> {
    const directory = await temporaryDirectory("network");
    const network = new TestNetwork(directory, await Host.create("bridge", directory.path));
    await network.bridge.shell("ip link add switch type bridge; ip link set switch up");
    await network.setNames({});
    return network;
  }

  /**
   * Some kernels lack netem, so the program wirefilter delays the packets. It joins two tap devices:
   * `from-SITE` at the site's switch, and `to-SITE` at the central one.
   *
   * @param site At most 10 characters.
   */
  async addSite(site: string, { delayMs, rate }: Uplink): Promise<void> {
    const { bridge } = this;
    const tap = (name: string, master: string): string =>
      `ip tuntap add ${name} mode tap; ip link set ${name} master ${master} up; tc qdisc add dev ${name} ${queueOf(rate)}`;
    await bridge.shell(
      `ip link add ${switchOf(site)} up type bridge; ${tap(`from-${site}`, switchOf(site))}; ${tap(`to-${site}`, "switch")}`,
    );
    const hub = join(this.directory.path, `hub-${site}`);
    // Both programs end when their input closes, so they don't outlive this process.
    const stdio: StdioOptions = ["pipe", "ignore", "ignore"];
    bridge.spawn(["vde_switch", "--hub", "--tap", `from-${site}`, "--sock", hub], stdio);
    await eventually("vde_switch to listen", { withinMs: COMMAND_MS }, () => existsSync(join(hub, "ctl")));
    bridge.spawn(["wirefilter", "-v", `${hub}:tap://to-${site}`, "-d", `${delayMs}`], stdio);
    await eventually("wirefilter to connect", { withinMs: COMMAND_MS }, () =>
      bridge.shell(`for tap in {from,to}-${site}; do bridge link show dev $tap | grep forwarding; done`),
    );
  }

  /** Drops 1 to 100 percent of the packets in one direction between two sites, until {@link heal}. */
  async lose(from: string, to: string, percent: number): Promise<void> {
    await this.#drop(`iifname to-${from} oifname to-${to} numgen random mod 100 <= ${percent - 1}`);
  }

  /** Drops all packets between two groups of hosts at the same switch, until {@link heal}. */
  async separate(some: readonly string[], others: readonly string[]): Promise<void> {
    const [one, other] = [some, others].map((names) => `{ ${names.join()} }`);
    await this.#drop(`iifname ${one} oifname ${other}`, `iifname ${other} oifname ${one}`);
  }

  /** Drops all packets between a site and the others that are named, until {@link heal}. */
  async cut(site: string, ...others: readonly string[]): Promise<void> {
    for (const other of others) {
      await this.lose(site, other, 100);
      await this.lose(other, site, 100);
    }
  }

  async heal(): Promise<void> {
    await this.bridge.shell("nft 'add table bridge faults; flush table bridge faults'");
  }

  /** The bytes that have entered and left a site, with the headers of their packets. */
  async bytesOfSite(site: string): Promise<number> {
    return (await this.#bytesSentBy(`to-${site}`)) + (await this.#bytesSentBy(`from-${site}`));
  }

  /**
   * @param address With the length of its prefix.
   * @param site Default: the host is at the central switch.
   */
  async addHost(name: string, address: string, site?: string): Promise<Host> {
    const host = await Host.create(name, this.directory.path);
    this.#hosts.push(host);
    await this.bridge.shell(
      `ip link add name ${name} type veth peer name eth0 netns ${host.pid}; ip link set dev ${name} master ${switchOf(site)} up`,
    );
    await host.shell(
      `mount --bind ${this.#hostsFile} /etc/hosts; ip link set lo up; ip link set eth0 up; ` +
        `ip address add ${address} dev eth0 ${address.includes(":") ? "nodad" : ""}`,
    );
    return host;
  }

  /** Connects this process to the central switch. It must run in a new network namespace. */
  async addThisProcess(address: string): Promise<void> {
    if (Object.keys(networkInterfaces()).length > 0) throw new Error("This process has a network already");
    await this.bridge.shell(
      `ip link add name tester type veth peer name eth0 netns ${process.pid}; ip link set dev tester master switch up`,
    );
    await succeed("sh", [
      "-ec",
      `ip link set lo up; ip link set eth0 up; ip address add ${address} dev eth0`,
    ]);
  }

  /** Replaces the names that all hosts know. */
  async setNames(addresses: Readonly<Record<string, string>>): Promise<void> {
    const lines = Object.entries({ localhost: "127.0.0.1", ...addresses }).map(
      ([name, ip]) => `${ip} ${name}\n`,
    );
    await writeFile(this.#hostsFile, lines.join(""));
  }

  /**
   * Limits both directions of a host's link.
   *
   * @param rate As `tc` reads it, such as "4mbit".
   */
  async limit(host: Host, rate: string): Promise<void> {
    const queue = queueOf(rate);
    await Promise.all([
      host.shell(`tc qdisc replace dev eth0 ${queue}`),
      this.bridge.shell(`tc qdisc replace dev ${host.name} ${queue}`),
    ]);
  }

  /** Counts from the call of {@link limit}. */
  bytesSentTo(host: Host): Promise<number> {
    return this.#bytesSentBy(host.name);
  }

  async #drop(...matches: readonly string[]): Promise<void> {
    const rules = matches.map((match) => `add rule bridge faults loss ${match} drop`);
    await this.bridge.shell(
      `nft 'add table bridge faults; add chain bridge faults loss { type filter hook forward priority 0; }; ${rules.join("; ")}'`,
    );
  }

  async #bytesSentBy(device: string): Promise<number> {
    return Number(/Sent (\d+)/.exec(await this.bridge.shell(`tc -s qdisc show dev ${device}`))![1]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#hosts, this.bridge].map((host) => host.end()));
    await this.directory[Symbol.asyncDispose]();
  }

  get #hostsFile(): string {
    return join(this.directory.path, "hosts");
  }
}

/** Declares a suite that needs a {@link TestNetwork}. Without root, it is skipped. */
export function describeWithNetwork(subject: string, suite: () => void): void {
  (process.getuid?.() === 0 ? describe : describe.skip)(subject, suite);
}

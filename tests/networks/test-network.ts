import { spawn, type ChildProcess } from "node:child_process";
import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { CapturedOutput, killAndWait, run, type Finished } from "../harness/child-process";
import { eventually } from "../harness/eventually";
import { SMALL_BALLAST } from "../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { temporaryFolder, type TemporaryFolder } from "../harness/temporary-folder";

const COMMAND_MS = 60_000;
const QUORATE = [nodeExecutable, "--max-semi-space-size=8", serviceMain("quorate")];

/** A machine with namespaces of its own for the network and for mounts. Its interface is `eth0`, and it has no route out. */
export class Host {
  #member: { readonly child: ChildProcess; readonly output: CapturedOutput } | undefined;

  private constructor(
    readonly name: string,
    /** Keeps the namespaces alive, until this process closes its input or ends. */
    private readonly holder: ChildProcess,
    private readonly folder: string,
  ) {}

  static async create(name: string, folder: string): Promise<Host> {
    const holder = spawn("unshare", ["--net", "--mount", "cat"], { stdio: ["pipe", "ignore", "ignore"] });
    await eventually("the namespaces to exist", { withinMs: COMMAND_MS }, () =>
      readFileSync(`/proc/${holder.pid}/comm`, "utf8") === "cat\n" ? true : undefined,
    );
    return new Host(name, holder, folder);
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

  run(...command: string[]): Promise<Finished> {
    return run("nsenter", this.#enter(command), { timeoutMs: COMMAND_MS });
  }

  /** Runs a command of `quorate` against the member on this host. */
  quorate(...words: string[]): Promise<Finished> {
    return this.run(...QUORATE, ...words, "--endpoints", "127.0.0.1:2379");
  }

  /** Starts a member as the chart does, with `0.0.0.0` for all addresses. @param address As the host of a URL. */
  startMember(address: string, ...flags: string[]): void {
    const command = [
      ...[
        ...QUORATE,
        "member",
        ...SMALL_BALLAST,
        "--name",
        this.name,
        "--data-dir",
        join(this.folder, this.name),
      ],
      ...["--listen-client-urls", "http://0.0.0.0:2379", "--advertise-client-urls", `http://${address}:2379`],
      ...[
        "--listen-peer-urls",
        "http://0.0.0.0:2380",
        "--initial-advertise-peer-urls",
        `http://${address}:2380`,
      ],
      ...flags,
    ];
    const child = spawn("nsenter", this.#enter(command), { stdio: ["ignore", "pipe", "pipe"] });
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
    await this.stopMember();
    await killAndWait(this.holder);
  }

  #enter(command: readonly string[]): string[] {
    return ["--target", `${this.pid}`, "--net", "--mount", "--", ...command];
  }
}

/** Hosts at one switch, with links whose speed can be limited. It needs root, and changes nothing of this machine's network. */
export class TestNetwork implements AsyncDisposable {
  readonly #hosts: Host[] = [];

  private constructor(
    private readonly folder: TemporaryFolder,
    private readonly bridge: Host,
  ) {}

  static async create(): Promise<TestNetwork> {
    const folder = await temporaryFolder("network");
    const network = new TestNetwork(folder, await Host.create("bridge", folder.path));
    await network.bridge.shell("ip link add switch type bridge; ip link set switch up");
    await network.setNames({});
    return network;
  }

  /** @param address With the length of its prefix. */
  async addHost(name: string, address: string): Promise<Host> {
    const host = await Host.create(name, this.folder.path);
    this.#hosts.push(host);
    await this.bridge.shell(
      `ip link add name ${name} type veth peer name eth0 netns ${host.pid}; ip link set dev ${name} master switch up`,
    );
    await host.shell(
      `mount --bind ${this.#hostsFile} /etc/hosts; ip link set lo up; ip link set eth0 up; ` +
        `ip address add ${address} dev eth0 ${address.includes(":") ? "nodad" : ""}`,
    );
    return host;
  }

  /** Replaces the names that all hosts know. */
  async setNames(addresses: Readonly<Record<string, string>>): Promise<void> {
    const lines = Object.entries({ localhost: "127.0.0.1", ...addresses }).map(
      ([name, ip]) => `${ip} ${name}\n`,
    );
    await writeFile(this.#hostsFile, lines.join(""));
  }

  /** Limits both directions of a host's link. @param rate As `tc` reads it, such as "4mbit". */
  async limit(host: Host, rate: string): Promise<void> {
    const queue = `root tbf rate ${rate} burst 32k latency 100ms`;
    await Promise.all([
      host.shell(`tc qdisc replace dev eth0 ${queue}`),
      this.bridge.shell(`tc qdisc replace dev ${host.name} ${queue}`),
    ]);
  }

  /** Counts from the call of {@link limit}. */
  async bytesSentTo(host: Host): Promise<number> {
    return Number(/Sent (\d+)/.exec(await this.bridge.shell(`tc -s qdisc show dev ${host.name}`))![1]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#hosts, this.bridge].map((host) => host.end()));
    await this.folder[Symbol.asyncDispose]();
  }

  get #hostsFile(): string {
    return join(this.folder.path, "hosts");
  }
}

/** Declares a suite that needs a {@link TestNetwork}. Without root, it is skipped. */
export function describeWithNetwork(subject: string, suite: () => void): void {
  (process.getuid?.() === 0 ? describe : describe.skip)(subject, suite);
}

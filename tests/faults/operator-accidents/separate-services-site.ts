import { freeze } from "@quorate/testing";
import { LinkedCluster } from "../../harness/linked-cluster";
import { certificatesDirectory, Operator, type OperatedCluster } from "../../harness/operator";
import type { TemporaryDirectory } from "../../harness/temporary-directory";
import type { Site } from "./site";

/**
 * Three machines, each with a broker, a raft-node that heals, and its gateway. A name stands for the
 * raft-node.
 */
export class ApartSite implements Site, OperatedCluster, AsyncDisposable {
  readonly names = ["n1", "n2", "n3"] as const;
  readonly operator: Operator;
  /** The length of each log at the last `start`. */
  readonly #logStarts = new Map<string, number>();

  private constructor(
    readonly cluster: LinkedCluster,
    private readonly certificates: TemporaryDirectory,
  ) {
    this.operator = new Operator(this, certificates.path);
  }

  static async start(): Promise<ApartSite> {
    const certificates = await certificatesDirectory();
    const timeout = ["--election-timeout", "500"];
    const cluster = await LinkedCluster.start({
      ...{ members: 3, brokers: 3, gateways: 3, fanouts: 1, direct: true, certificates: certificates.path },
      nodeFlags: [...timeout, "--auto-heal"],
      gatewayFlags: [...timeout, "--bcrypt-cost", "4"],
    });
    return new ApartSite(cluster, certificates);
  }

  /** Turns users on, and writes a first key. */
  async found(): Promise<void> {
    await this.operator.enableUsers("n1");
    await this.operator.write("n1");
    await this.operator.untilConverged(this.names);
  }

  gatewayOf(name: string): string {
    return name.replace("n", "gateway");
  }

  addressOf(name: string): string {
    return this.cluster.address(this.gatewayOf(name));
  }

  logs(): ReadonlyMap<string, string> {
    const all = this.names.flatMap((name) => [name, this.gatewayOf(name)]);
    return new Map(all.map((name) => [name, this.logOf(name)]));
  }

  /** Gives a flag of a process another value for all later starts. */
  setFlag(name: string, flag: string, value: string): void {
    const kept = this.cluster.supervisorOf(name);
    kept.replan({ command: kept.command.map((word, at, all) => (all[at - 1] === flag ? value : word)) });
  }

  start(...names: readonly string[]): void {
    for (const name of names) {
      this.#logStarts.set(name, this.cluster.logOf(name).length);
      this.cluster.supervisorOf(name).start();
    }
  }

  async kill(...names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.cluster.supervisorOf(name).kill()));
  }

  async stop(name: string): Promise<void> {
    await this.cluster.supervisorOf(name).kill("SIGTERM");
  }

  signal(name: string, signal: "SIGSTOP" | "SIGCONT"): void {
    const pid = this.cluster.supervisorOf(name).pid!;
    if (signal === "SIGSTOP") freeze(pid);
    else process.kill(pid, signal);
  }

  diskOf(name: string): string {
    return this.cluster.memberDir(name);
  }

  logOf(name: string): string {
    return this.cluster.logOf(name).slice(this.#logStarts.get(name));
  }

  cutOff(name: string): Disposable {
    const { links, routes, directLinks } = this.cluster;
    const broker = name.replace("n", "broker");
    const isHere = (process: string): boolean => [name, this.gatewayOf(name)].includes(process);
    const crossing = [
      ...links.filter((one) => isHere(one.process) !== (one.broker === broker)),
      ...routes.filter(({ brokers }) => brokers.includes(broker)),
    ];
    // All processes share the direct links. The majority goes on through its brokers.
    const cut = [...crossing.map(({ link }) => link), ...directLinks];
    for (const link of cut) link.cut();
    return { [Symbol.dispose]: () => cut.forEach((link) => link.heal()) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.operator[Symbol.dispose]();
    await this.cluster[Symbol.asyncDispose]();
    await this.certificates[Symbol.asyncDispose]();
  }
}

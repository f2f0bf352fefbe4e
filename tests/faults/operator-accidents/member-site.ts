import { portOwnershipTest } from "../../harness/listeners";
import type { MemberCluster } from "../../harness/member-cluster";
import type { Operator } from "../../harness/operator";
import { SecuredMembers } from "../../harness/secured-members";
import { TcpLink } from "../../harness/tcp-link";
import type { Site } from "./site";

/** The members listen at 127.0.0.1, and tell each other this address, where the links are. */
const LINK_HOST = "127.0.0.2";

export interface MemberSiteOptions {
  /** The number of members in `--initial-cluster`. Default: all three. */
  readonly initialMembers?: number;
  readonly flags?: readonly string[];
  /** The members reach each other only through links, which `cutOff` needs. */
  readonly hasLinks?: boolean;
}

/** Three `quorate member` processes. */
export class MemberSite implements Site, AsyncDisposable {
  readonly names = ["m1", "m2", "m3"] as const;
  readonly members: MemberCluster;
  readonly operator: Operator;

  private constructor(
    readonly cluster: SecuredMembers,
    /** By their ports. */
    private readonly links: ReadonlyMap<number, TcpLink>,
  ) {
    this.members = cluster.members;
    this.operator = cluster.operator;
  }

  /** The members are not started. */
  static async plan({
    initialMembers = 3,
    flags = [],
    hasLinks = false,
  }: MemberSiteOptions): Promise<MemberSite> {
    const links = new Map<number, TcpLink>();
    const open = async (port: number): Promise<void> => {
      links.set(port, await TcpLink.open(port, { host: LINK_HOST, port }));
    };
    const network = hasLinks && { advertised: { host: LINK_HOST, open } };
    return new MemberSite(
      await SecuredMembers.plan({ members: initialMembers, spare: 3 - initialMembers, flags, ...network }),
      links,
    );
  }

  start(...names: readonly string[]): void {
    for (const name of names) this.members.start(name);
  }

  kill(...names: readonly string[]): Promise<void> {
    return this.cluster.kill(...names);
  }

  async stop(name: string): Promise<void> {
    await this.members.stop(name);
  }

  signal(name: string, signal: "SIGSTOP" | "SIGCONT"): void {
    this.members.signal(name, signal);
  }

  diskOf(name: string): string {
    return this.cluster.pathOf(name);
  }

  logOf(name: string): string {
    return this.members.logOf(name);
  }

  async cutOff(name: string): Promise<Disposable> {
    const usesPort = portOwnershipTest(this.members.pidOf(name)!);
    for (const [port, link] of this.links) {
      const { peerUrl, environment } = this.members.planOf(name);
      const isOwn = [new URL(peerUrl).port, environment?.["QUORATE_DIRECT_CONNECTIONS"]].includes(`${port}`);
      if (isOwn) link.cut();
      else await link.cutPorts(usesPort);
    }
    return { [Symbol.dispose]: () => this.links.forEach((link) => link.heal()) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
    for (const link of this.links.values()) await link[Symbol.asyncDispose]();
  }
}

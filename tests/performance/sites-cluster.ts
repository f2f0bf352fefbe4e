import { randomBytes } from "node:crypto";

import { EtcdClient, etcdMethods } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import { TestNetwork, type Host } from "../faults/networks/test-network";

export type Store = "quorate" | "etcd";
export type Site = "main" | "far";

export interface SiteMember {
  readonly host: Host;
  readonly site: Site;
  readonly ip: string;
  /** Calls from the member's own host. */
  readonly client: EtcdClient;
}

const WAIT = { withinMs: 60_000, everyMs: 200 };
const peerUrlOf = ({ ip }: SiteMember): string => `http://${ip}:2380`;

/** Members of Quorate or etcd at two sites, with a round trip of 40 ms and 10 Mbit/s between them. */
export class SitesCluster implements AsyncDisposable {
  readonly members: SiteMember[] = [];

  private constructor(
    readonly store: Store,
    readonly network: TestNetwork,
  ) {}

  static async create(store: Store): Promise<SitesCluster> {
    const network = await TestNetwork.create();
    for (const site of ["main", "far"]) await network.addSite(site, { delayMs: 10, rate: "10mbit" });
    return new SitesCluster(store, network);
  }

  /**
   * Starts a voter at each of `sites`.
   *
   * @returns The first one, which leads.
   */
  async found(sites: readonly Site[], ...flags: string[]): Promise<SiteMember> {
    for (const site of sites) await this.place(site);
    for (const member of this.members) this.start(member, ...flags);
    for (const { client } of this.members)
      await eventually("a founder to serve", WAIT, () => client.put({ key: Buffer.from("served") }));
    const first = this.members[0]!;
    await eventually("the first member to lead", WAIT, async () => {
      const { header, leader } = await first.client.status();
      const targetID = header!.memberId!;
      if (`${leader}` === `${targetID}`) return true;
      await Promise.any(this.members.map(({ client }) => client.call(etcdMethods.moveLeader, { targetID })));
      return false;
    });
    return first;
  }

  /** Adds a learner, and starts it without waiting for it. */
  async join(site: Site, ...flags: string[]): Promise<SiteMember> {
    const member = await this.place(site);
    // etcd refuses until its members have been connected for five seconds.
    await eventually("the learner to be added", WAIT, () =>
      this.members[0]!.client.call(etcdMethods.memberAdd, { peerURLs: [peerUrlOf(member)], isLearner: true }),
    );
    this.start(member, "--initial-cluster-state", "existing", ...flags);
    return member;
  }

  /** Writes values that can't be compressed. */
  async fill(count: number, valueBytes: number): Promise<void> {
    let written = 0;
    const write = async (): Promise<void> => {
      while (written < count)
        await this.members[0]!.client.put({
          key: Buffer.from(`fill/${written++}`),
          value: randomBytes(valueBytes),
        });
    };
    await Promise.all(Array.from({ length: 8 }, write));
  }

  /** Makes the host of a further member. */
  async place(site: Site): Promise<SiteMember> {
    const number = this.members.length + 1;
    const ip = `10.9.0.${number}`;
    const host = await this.network.addHost(`m${number}`, `${ip}/24`, site);
    const member = { host, site, ip, client: new EtcdClient({ address: await host.forward(2379) }) };
    this.members.push(member);
    return member;
  }

  start({ host, site, ip }: SiteMember, ...flags: string[]): void {
    const all = this.members.map((member) => `${member.host.name}=${peerUrlOf(member)}`).join();
    if (this.store === "etcd") host.startEtcd(ip, "--initial-cluster", all, ...flags);
    else host.startMember(ip, "--initial-cluster", all, "--site", site, ...flags);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { client } of this.members) client.close();
    await this.network[Symbol.asyncDispose]();
  }
}

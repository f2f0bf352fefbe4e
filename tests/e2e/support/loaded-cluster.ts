import { randomBytes } from "node:crypto";

import { EtcdClient, type CallError } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { leaderOf, settledMemberStates } from "../../harness/member-states";
import { QuorateCluster, type QuorateOptions } from "../../harness/quorate-cluster";
import { WriteLoad, type WriteLoadOptions } from "./write-load";

const WRITERS_OF_LARGE_VALUES = 8;

/**
 * etcd's errors for a missing leader or majority (etcd: api/v3rpc/rpctypes/error.go). Their code is
 * UNAVAILABLE.
 */
export const WITHOUT_QUORUM = [
  "etcdserver: no leader",
  "etcdserver: leader changed",
  "etcdserver: request timed out",
  "etcdserver: request timed out, possibly due to previous leader failure",
  "etcdserver: request timed out, possibly due to connection lost",
].map((text) => ({ code: 14, text }));

/** A cluster with a client and writers, for specs that test faults under load. */
export class LoadedCluster implements AsyncDisposable {
  readonly #loads: WriteLoad[] = [];

  private constructor(
    readonly cluster: QuorateCluster,
    readonly client: EtcdClient,
    private readonly withinMs: number,
  ) {}

  /** @param withinMs The longest wait for the cluster to recover, or for its members to agree. */
  static async start(options: QuorateOptions, withinMs: number): Promise<LoadedCluster> {
    const cluster = await QuorateCluster.start(options);
    return new LoadedCluster(cluster, new EtcdClient({ address: cluster.address() }), withinMs);
  }

  /** Starts writers. They end with the cluster at the latest. */
  load(prefix: string, writers: number, options: Pick<WriteLoadOptions, "pace"> = {}): WriteLoad {
    const load = new WriteLoad({ ...options, prefix, writers }, this.client);
    this.#loads.push(load);
    return load;
  }

  /** Puts `count` values of random bytes, which can't be compressed, each under its own key. */
  async fill(prefix: string, count: number, valueBytes: number): Promise<void> {
    let next = 0;
    const write = async (): Promise<void> => {
      for (let at = next++; at < count; at = next++)
        await this.client.put({ key: Buffer.from(`${prefix}${at}`), value: randomBytes(valueBytes) }, 30_000);
    };
    await Promise.all(Array.from({ length: WRITERS_OF_LARGE_VALUES }, write));
  }

  async someFollower(): Promise<string> {
    const leader = await leaderOf(this.cluster, this.withinMs);
    return this.cluster.members.find((name) => name !== leader)!;
  }

  /**
   * Waits until all members have caught up, because the next fault hits another one, and compares their
   * hashes.
   */
  async expectAllAlike(): Promise<void> {
    await this.cluster.untilWritable(this.withinMs);
    const states = await settledMemberStates(this.cluster, this.withinMs);
    const become = states.map(({ effectHash, revision }) => ({ effectHash, revision }));
    expect(become).toEqual(become.map(() => become[0]));
  }

  /**
   * Expects that writes and linearizable reads fail for want of a majority. A dead gateway or broker doesn't
   * pass for that.
   */
  async expectNoMajority(): Promise<void> {
    const key = Buffer.from("harness/probe");
    const refusalOf = (call: Promise<unknown>): Promise<unknown> =>
      call.then(
        () => "an answer",
        ({ code, text }: CallError) => ({ code, text }),
      );
    const refusals = await Promise.all([this.client.put({ key }), this.client.range({ key })].map(refusalOf));
    for (const refusal of refusals) expect(WITHOUT_QUORUM).toContainEqual(refusal);
    expect((await this.client.range({ key, serializable: true })).kvs).toHaveLength(1);
  }

  /** The number of snapshots that a process has logged. */
  snapshotsOf(name: string): number {
    return this.cluster.logOf(name).split("a snapshot is the state now").length - 1;
  }

  /** Waits until a member has installed more snapshots than `before`. */
  async untilSnapshot(name: string, before = 0): Promise<void> {
    const { withinMs } = this;
    await eventually(
      `a snapshot to be the state of ${name}`,
      { withinMs },
      () => this.snapshotsOf(name) > before,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const load of this.#loads) await load.stop();
    this.client.close();
    await this.cluster[Symbol.asyncDispose]();
  }
}

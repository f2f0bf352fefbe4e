import { seededPrng, type Prng } from "@quorate/base";

import type { Change, Version } from "../checkers/history";
import { HistoryRecorder } from "../checkers/history-recorder";
import { EMPTY_RUN, type RecordedRun } from "../checkers/recorded-run";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { settledMemberStates } from "../../harness/member-states";
import type { AddressedCluster } from "../../harness/quorate-cluster";
import { LEASE_PREFIX, RecordedLeases, type LeaseLoadOptions } from "./recorded-leases";
import { RecordedLoad, type LoadOptions } from "./recorded-load";
import { RecordedWatcher } from "./recorded-watcher";
import { GrpcStoreClient, NatsStoreClient, type StoreClient } from "./store-client";
import { toChange } from "./store-messages";

const EVERYTHING = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
const WITHIN_MS = 60_000;
/**
 * How many revisions compaction stays behind the slowest watcher, whose next events need their previous
 * versions.
 */
const COMPACTION_MARGIN = 300;
/** The client number of the first watcher in a history. */
const FIRST_WATCHER = 1_000_000;

export interface HistoryOptions {
  readonly title: string;
  readonly seed: number;
  /** Milliseconds after which the outcome of a call is unknown. */
  readonly timeoutMs: number;
}

/**
 * Records the calls and events of clients at all gateways, over gRPC and NATS. Each gateway has a watcher
 * that reads from the first revision. At the end all records form one run for the checkers.
 */
export class ClusterHistory implements AsyncDisposable {
  readonly recorder = new HistoryRecorder(() => performance.now());
  readonly #prng: Prng;
  readonly #watchers: readonly RecordedWatcher[];
  readonly #prefixes = new Set<string>();
  readonly #appliedAt = new Map<number, number>();
  #leases: RecordedLeases | undefined;
  #listPrefix: string | undefined;
  #compactRevision = 0;

  private constructor(
    private readonly options: HistoryOptions,
    private readonly cluster: AddressedCluster,
    private readonly stores: readonly StoreClient[],
  ) {
    this.#prng = seededPrng(options.seed);
    this.#watchers = gatewaysOf(cluster).map((name, index) => {
      const watcher = { client: FIRST_WATCHER + index, address: cluster.address(name) };
      return new RecordedWatcher(watcher, (revision) => this.#recordFirstSeen(revision));
    });
  }

  /**
   * Connects the clients and starts the watchers.
   *
   * @param cluster A new cluster, with no writes except those of its start.
   */
  static async start(options: HistoryOptions, cluster: AddressedCluster): Promise<ClusterHistory> {
    const { timeoutMs } = options;
    const addresses = gatewaysOf(cluster).map((name) => cluster.address(name));
    const nats = { url: cluster.brokerUrl, cluster: cluster.name, timeoutMs };
    const stores = [
      ...addresses.map((address) => new GrpcStoreClient({ address, timeoutMs })),
      await NatsStoreClient.connect(nats),
    ];
    const history = new ClusterHistory(options, cluster, stores);
    for (const watcher of history.#watchers) await watcher.untilCreated();
    return history;
  }

  /** The changes that the first watcher has received. */
  get watchEvents(): number {
    return this.#watchers[0]!.log.length;
  }

  /** The number of watch streams that ended early. */
  get watchesBroken(): number {
    return this.#watchers.reduce((sum, { endedStreams: broken }) => sum + broken, 0);
  }

  /** Starts a load on its own keys. All lists share one prefix up to the first slash. */
  load(options: LoadOptions): Promise<RecordedLoad> {
    const { prefix } = options;
    this.#prefixes.add(prefix);
    if (options.mix === "list-append") this.#listPrefix = prefix.slice(0, prefix.indexOf("/") + 1);
    return RecordedLoad.start(options, { recorder: this.recorder, prng: this.#prng, stores: this.stores });
  }

  /**
   * Adds the keys under `prefix` to those that the checkers judge. The caller records the operations on them.
   */
  adopt(prefix: string): void {
    this.#prefixes.add(prefix);
  }

  /** Starts the lease holders. Call it once. */
  holdLeases(options: LeaseLoadOptions): RecordedLeases {
    this.#prefixes.add(LEASE_PREFIX);
    const endpoints = gatewaysOf(this.cluster).map((name, index) => {
      return { store: this.stores[index]!, address: this.cluster.address(name) };
    });
    this.#leases = new RecordedLeases(options, { recorder: this.recorder, prng: this.#prng, endpoints });
    return this.#leases;
  }

  /**
   * Compacts up to a margin behind the slowest watcher.
   *
   * @returns The revision; 0 if there was nothing to compact.
   */
  async compact(): Promise<number> {
    const slowestRevision = Math.min(...this.#watchers.map(({ revision }) => revision));
    const revision = slowestRevision - COMPACTION_MARGIN;
    if (revision <= this.#compactRevision) return 0;
    // Recorded before the call, which may succeed without a response.
    this.#compactRevision = revision;
    const client = new EtcdClient({ address: this.cluster.address(), deadlineMs: this.options.timeoutMs });
    try {
      await client.compact({ revision });
    } finally {
      client.close();
    }
    return revision;
  }

  /**
   * Waits until all members have the same revision, then reads the history, unless it is compacted, the
   * contents, and a hash from each gateway's member. No calls may be running.
   */
  async collectRun(): Promise<RecordedRun> {
    const [state] = await settledMemberStates(this.cluster, WITHIN_MS);
    const { revision } = state!;
    for (const watcher of this.#watchers) {
      const hasCaughtUp = (): boolean => watcher.revision >= revision;
      await eventually(`a watch to come to revision ${revision}`, { withinMs: WITHIN_MS }, hasCaughtUp);
      watcher.conclude();
    }
    const watchedLogs = this.#watchers.map(({ log }) => log);
    return {
      ...EMPTY_RUN,
      title: `${this.options.title}, seed ${this.options.seed}`,
      prefixes: [...this.#prefixes],
      ...(this.#listPrefix === undefined ? {} : { listPrefix: this.#listPrefix }),
      operations: this.recorder.operations,
      logs: this.#compactRevision > 0 ? watchedLogs : [await this.#readLog(revision), ...watchedLogs],
      contents: await this.#contents(),
      watches: this.#watchers.flatMap(({ records }) => records),
      compactRevision: this.#compactRevision,
      leases: this.#leases?.leases ?? [],
      appliedAt: [...this.#appliedAt],
      hashes: await this.#hashes(revision),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const watcher of this.#watchers) watcher.close();
    for (const store of this.stores) await store[Symbol.asyncDispose]();
  }

  #recordFirstSeen(revision: number): void {
    if (!this.#appliedAt.has(revision)) this.#appliedAt.set(revision, performance.now());
  }

  /** All changes up to `revision`, from a new watch. */
  async #readLog(revision: number): Promise<Change[]> {
    const watch = new EtcdWatch(this.cluster.address(gatewaysOf(this.cluster).at(-1)));
    try {
      watch.create({ ...EVERYTHING, startRevision: 1 });
      const hasCaughtUp = (): boolean => Number(watch.events.at(-1)?.kv?.modRevision) >= revision;
      await eventually(`a watch to read up to revision ${revision}`, { withinMs: WITHIN_MS }, hasCaughtUp);
      return watch.events.map(toChange);
    } finally {
      watch.close();
    }
  }

  async #contents(): Promise<Version[]> {
    const versionsByPrefix = await Promise.all(
      [...this.#prefixes].map((prefix) =>
        eventually(`a read of ${prefix}`, { withinMs: WITHIN_MS }, async () => {
          const outcome = await this.stores[0]!.call({ kind: "range", key: prefix, rangeEnd: `${prefix}~` });
          return outcome.kind === "ok" && outcome.result.kind === "range" && outcome.result.kvs;
        }),
      ),
    );
    return versionsByPrefix.flat();
  }

  #hashes(revision: number): Promise<RecordedRun["hashes"]> {
    return Promise.all(
      gatewaysOf(this.cluster).map(async (name) => {
        const client = new EtcdClient({ address: this.cluster.address(name) });
        try {
          const { header, hash, compactRevision } = await client.call(etcdMethods.hashKv, { revision });
          const member = String(header?.memberId);
          return { member, revision, compactRevision: Number(compactRevision), hash };
        } finally {
          client.close();
        }
      }),
    );
  }
}

function gatewaysOf({ processes }: AddressedCluster): string[] {
  return processes.filter(({ service }) => service === "kv-gateway").map(({ name }) => name);
}

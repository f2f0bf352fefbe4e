import { DISK_BUCKETS_SECONDS, Histogram } from "@quorate/base";
import type { ApplyResult, CommittedEntry, StateMachine } from "@quorate/state-machine";

/** The names of the counters and gauges that the applier updates. */
const COUNTER_NAMES = [
  "puts",
  "deletes",
  "transactions",
  "leasesGranted",
  "leasesEnded",
  "slowBatches",
  /** A gauge with the current number of keys. -1 until the background scan has counted them. */
  "keys",
  /**
   * A gauge with the total bytes of the keys and their current values. -1 until the background scan has
   * counted them.
   */
  "liveBytes",
] as const;

/** The name of a counter or gauge that the applier updates. */
export type AppliedCount = (typeof COUNTER_NAMES)[number];

/** The number of keys in the store, and the total size of the keys and their current values. */
export type CountedKeys = Pick<StateMachine, "keyCount" | "liveBytes">;

/** How many Float64 values one histogram takes in the shared memory. */
const HISTOGRAM_CELLS = Histogram.cellCount(DISK_BUCKETS_SECONDS);
/**
 * How many recent fsync durations are kept. Their median soon reflects a change in the disk's speed, but
 * ignores a single slow fsync.
 */
const RECENT_SYNC_COUNT = 15;
/**
 * The number of Float64 values in the shared memory: two histograms, the counters, the log's byte count, and
 * the recent fsync durations.
 */
const TOTAL_CELLS = 2 * HISTOGRAM_CELLS + COUNTER_NAMES.length + 1 + RECENT_SYNC_COUNT;
/** etcd's default for `--warning-apply-duration`. */
const SLOW_APPLY_SECONDS = 0.1;

/**
 * The metrics that the log writer and the applier collect. The numbers are in shared memory, so that the main
 * thread reads them without waiting for these threads. Each number is written by only one thread.
 */
export class ThreadMeters {
  /** Time that the log writer needs to write and sync a batch. */
  readonly syncSeconds: Histogram;
  /** Time that the applier needs to write a batch to the database. */
  readonly commitSeconds: Histogram;
  readonly #counts: Float64Array;
  readonly #logBytes: Float64Array;
  readonly #recentSyncsMs: Float64Array;
  #syncCount = 0;

  constructor(readonly memory = new SharedArrayBuffer(TOTAL_CELLS * Float64Array.BYTES_PER_ELEMENT)) {
    let byteOffset = 0;
    const allocateCells = (count: number): Float64Array<SharedArrayBuffer> => {
      const cells = new Float64Array(memory, byteOffset, count);
      byteOffset += cells.byteLength;
      return cells;
    };
    this.syncSeconds = new Histogram(DISK_BUCKETS_SECONDS, allocateCells(HISTOGRAM_CELLS));
    this.commitSeconds = new Histogram(DISK_BUCKETS_SECONDS, allocateCells(HISTOGRAM_CELLS));
    this.#counts = allocateCells(COUNTER_NAMES.length);
    this.#logBytes = allocateCells(1);
    this.#recentSyncsMs = allocateCells(RECENT_SYNC_COUNT);
  }

  /** The median duration of the recent fsyncs. `undefined` until enough fsyncs were measured. */
  get recentSyncMs(): number | undefined {
    const sortedSyncsMs = this.#recentSyncsMs.filter((ms) => ms > 0).sort();
    return 2 * sortedSyncsMs.length < RECENT_SYNC_COUNT
      ? undefined
      : sortedSyncsMs[sortedSyncsMs.length >> 1];
  }

  /** The bytes of all entries that were written to the log. */
  get logBytes(): number {
    return this.#logBytes[0]!;
  }

  count(name: AppliedCount): number {
    return this.#counts[COUNTER_NAMES.indexOf(name)]!;
  }

  synced(bytes: number, durationMs: number): void {
    this.syncSeconds.observe(durationMs / 1000);
    this.#logBytes[0]! += bytes;
    this.#recentSyncsMs[this.#syncCount % RECENT_SYNC_COUNT] = durationMs;
    this.#syncCount += 1;
  }

  committed(durationMs: number): void {
    this.commitSeconds.observe(durationMs / 1000);
  }

  applied(
    entries: readonly CommittedEntry[],
    { counts, leases }: Pick<ApplyResult, "counts" | "leases">,
    keyTotals: CountedKeys,
    durationMs: number,
  ): void {
    let transactions = 0;
    for (const { commands } of entries)
      for (const { kind } of commands) if (kind === "txn") transactions += 1;
    this.#add("puts", counts.puts);
    this.#add("deletes", counts.deletes);
    this.#add("transactions", transactions);
    for (const { kind } of leases)
      if (kind !== "checkpointed") this.#add(kind === "granted" ? "leasesGranted" : "leasesEnded", 1);
    if (durationMs > SLOW_APPLY_SECONDS * 1000) this.#add("slowBatches", 1);
    this.keysCounted(keyTotals);
  }

  keysCounted({ keyCount, liveBytes }: CountedKeys): void {
    this.#counts[COUNTER_NAMES.indexOf("keys")] = keyCount ?? -1;
    this.#counts[COUNTER_NAMES.indexOf("liveBytes")] = liveBytes ?? -1;
  }

  #add(name: AppliedCount, count: number): void {
    this.#counts[COUNTER_NAMES.indexOf(name)]! += count;
  }
}

import { DISK_SECONDS, Histogram } from "@quorate/base";
import type { ApplyResult, CommittedEntry, StateMachine } from "@quorate/state-machine";

/** The numbers that the applier counts. */
const COUNTS = [
  "puts",
  "deletes",
  "transactions",
  "leasesGranted",
  "leasesEnded",
  "slowBatches",
  /** Not a count, but the present number of keys. -1 until they are counted. */
  "keys",
  /** The present bytes of the keys and their current values. -1 until they are counted. */
  "liveBytes",
] as const;

export type AppliedCount = (typeof COUNTS)[number];

export type CountedKeys = Pick<StateMachine, "keyCount" | "liveBytes">;

const HISTOGRAM_CELLS = Histogram.cellCount(DISK_SECONDS);
/** The median of this many syncs follows a change of the disk's speed soon, and ignores single slow ones. */
const RECENT_SYNCS = 15;
const CELLS = 2 * HISTOGRAM_CELLS + COUNTS.length + 1 + RECENT_SYNCS;
/** etcd's default for `--warning-apply-duration`. */
const SLOW_SECONDS = 0.1;

/**
 * What the log writer and the applier measure. The numbers are in shared memory, so that the main thread
 * reads them without waiting for these threads. Each number has one thread that writes it.
 */
export class ThreadMeters {
  /** Time that the log writer needs to write and sync a batch. */
  readonly syncSeconds: Histogram;
  /** Time that the applier needs to write a batch to the database. */
  readonly commitSeconds: Histogram;
  readonly #counts: Float64Array;
  readonly #logBytes: Float64Array;
  readonly #recentSyncsMs: Float64Array;
  #syncs = 0;

  constructor(readonly memory = new SharedArrayBuffer(CELLS * Float64Array.BYTES_PER_ELEMENT)) {
    let byteOffset = 0;
    const take = (count: number): Float64Array<SharedArrayBuffer> => {
      const cells = new Float64Array(memory, byteOffset, count);
      byteOffset += cells.byteLength;
      return cells;
    };
    this.syncSeconds = new Histogram(DISK_SECONDS, take(HISTOGRAM_CELLS));
    this.commitSeconds = new Histogram(DISK_SECONDS, take(HISTOGRAM_CELLS));
    this.#counts = take(COUNTS.length);
    this.#logBytes = take(1);
    this.#recentSyncsMs = take(RECENT_SYNCS);
  }

  /** The median time of the last syncs; `undefined` until there were enough. */
  get recentSyncMs(): number | undefined {
    const sorted = this.#recentSyncsMs.filter((ms) => ms > 0).sort();
    return 2 * sorted.length < RECENT_SYNCS ? undefined : sorted[sorted.length >> 1];
  }

  /** The bytes of all entries that were written to the log. */
  get logBytes(): number {
    return this.#logBytes[0]!;
  }

  count(name: AppliedCount): number {
    return this.#counts[COUNTS.indexOf(name)]!;
  }

  synced(bytes: number, milliseconds: number): void {
    this.syncSeconds.observe(milliseconds / 1000);
    this.#logBytes[0]! += bytes;
    this.#recentSyncsMs[this.#syncs % RECENT_SYNCS] = milliseconds;
    this.#syncs += 1;
  }

  committed(milliseconds: number): void {
    this.commitSeconds.observe(milliseconds / 1000);
  }

  applied(
    entries: readonly CommittedEntry[],
    { counts, leases }: Pick<ApplyResult, "counts" | "leases">,
    keys: CountedKeys,
    milliseconds: number,
  ): void {
    let transactions = 0;
    for (const { commands } of entries)
      for (const { kind } of commands) if (kind === "txn") transactions += 1;
    this.#add("puts", counts.puts);
    this.#add("deletes", counts.deletes);
    this.#add("transactions", transactions);
    for (const { kind } of leases)
      if (kind !== "checkpointed") this.#add(kind === "granted" ? "leasesGranted" : "leasesEnded", 1);
    if (milliseconds > SLOW_SECONDS * 1000) this.#add("slowBatches", 1);
    this.keysCounted(keys);
  }

  keysCounted({ keyCount, liveBytes }: CountedKeys): void {
    this.#counts[COUNTS.indexOf("keys")] = keyCount ?? -1;
    this.#counts[COUNTS.indexOf("liveBytes")] = liveBytes ?? -1;
  }

  #add(name: AppliedCount, count: number): void {
    this.#counts[COUNTS.indexOf(name)]! += count;
  }
}

import { afterPrefix, compareBytes, copyBytes, EMPTY_BYTES, decodeUtf8 } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { liveKeyValueBytes, type ReadView, type Revision } from "@quorate/mvcc";
import { HistoryHistogram } from "./history-histogram";
import { DELETION_TIMESTAMP_BYTES, LAST_STATUS_BYTES } from "./kubernetes-objects";
import {
  VERSION_OVERHEAD_BYTES,
  type Quota,
  type QuotaDefinition,
  type QuotaExceededError,
  type QuotaLimits,
} from "./quota";

/** How a request would change the usage of a prefix. */
export interface UsageDelta {
  bytes: number;
  keys: number;
  /** The bytes of the keys and values that the request puts. */
  written: number;
}

/** Opening an iterator takes about as long as reading this many rows. */
const SEEK_COST_IN_ROWS = 10;
/**
 * In the work estimate of a scan, this many key bytes count as one more row. Values don't count, because
 * large values are not read.
 */
const KEY_BYTES_PER_ROW = 1024;

/** The quota of one prefix or user, with its current usage. */
export class QuotaAccount {
  /** The total size of the current keys and values under the prefix. */
  bytes = 0;
  /** The number of current keys under the prefix. */
  keys = 0;
  /**
   * The largest size that the prefix has had, counted with the overhead per key version. Deleting all its
   * keys at that size would create this many bytes of history.
   */
  peakBytes = 0;
  /** The bytes by which the prefix has grown while it was above its byte limit. */
  overdraft = 0;
  readonly history = new HistoryHistogram();
  /** The first key that `bytes` and `keys` don't include yet. `undefined` means that all keys are counted. */
  firstUncountedKey: Uint8Array | undefined;
  /** The leases that count against this quota. Tracked only for a user whose quota limits leases. */
  leases: Set<LeaseId> | undefined;

  /** @param name The prefix, or the name of the user. */
  constructor(
    readonly kind: "prefix" | "user",
    readonly name: Uint8Array,
    public limits: QuotaLimits,
  ) {}

  get definition(): QuotaDefinition {
    const { kind, name, limits } = this;
    return kind === "prefix"
      ? { prefix: name, user: "", limits }
      : { prefix: EMPTY_BYTES, user: decodeUtf8(name), limits };
  }

  toQuota(compactRevision: Revision): Quota {
    const { bytes, keys, history, leases, firstUncountedKey } = this;
    const historyBytes = history.bytesAfter(compactRevision);
    const use = {
      bytes,
      keys,
      historyBytes,
      leases: leases?.size ?? 0,
      counting: firstUncountedKey !== undefined,
    };
    return { ...this.definition, use };
  }

  /**
   * Updates the usage after a put or delete.
   *
   * @param bytesBefore The bytes of the key and its value before the change; 0 if the key didn't exist.
   * @param bytesAfter The bytes after the change; 0 if the key was deleted.
   */
  recordResize(key: Uint8Array, bytesBefore: number, bytesAfter: number): void {
    if (this.firstUncountedKey !== undefined && compareBytes(key, this.firstUncountedKey) >= 0) return;
    this.#addUsage(bytesAfter - bytesBefore, Math.sign(bytesAfter) - Math.sign(bytesBefore));
    const bytesOverLimit = this.bytes - (this.limits.bytes ?? Infinity);
    this.overdraft = Math.max(0, Math.min(this.overdraft + bytesAfter - bytesBefore, bytesOverLimit));
  }

  /** Resets the counts of a prefix, so that `count` begins again. */
  resetCounts(): void {
    this.overdraft = 0;
    this.keys = 0;
    this.bytes = 0;
    this.firstUncountedKey = this.name;
  }

  /**
   * Counts the next keys of the prefix. The stopping point depends only on the keys, so all members stop at
   * the same key.
   *
   * @returns The work in rows, at least 1.
   */
  count(view: ReadView, rowsMax: number): number {
    using rows = view.scan("latest", this.firstUncountedKey!, afterPrefix(this.name));
    let workInRows = SEEK_COST_IN_ROWS;
    let row = rows.next();
    for (; row !== undefined && workInRows < SEEK_COST_IN_ROWS + rowsMax; row = rows.next()) {
      this.#addUsage(liveKeyValueBytes(row.key, row.value), 1);
      workInRows += 1 + Math.floor(row.key.length / KEY_BYTES_PER_ROW);
    }
    this.firstUncountedKey = row && copyBytes(row.key);
    return workInRows;
  }

  /**
   * Checks a request that puts keys into the prefix against the limits, and returns the error if it exceeds
   * one.
   *
   * @param updatesObject Whether the request only updates one Kubernetes object.
   */
  checkLimits(
    growth: UsageDelta,
    compactRevision: Revision,
    updatesObject = false,
  ): QuotaExceededError | undefined {
    const { bytes = Infinity, keys = Infinity, historyBytes } = this.limits;
    const exceedsBytes = growth.bytes > 0 && this.bytes + growth.bytes > bytes;
    if (exceedsBytes && !(updatesObject && this.#mayOverdraw(growth.bytes)))
      return this.exceededError("bytes", this.bytes, growth.bytes);
    if (growth.keys > 0 && this.keys + growth.keys > keys)
      return this.exceededError("keys", this.keys, growth.keys);
    if (historyBytes === undefined) return undefined;
    const usedHistoryBytes = this.history.bytesAfter(compactRevision);
    if (usedHistoryBytes < historyBytes) return undefined;
    // Above the history limit, writes that shrink the prefix are still allowed. But a loop that removes one
    // byte at a time from a large value could fill the store with history. So, far above the limit, a write
    // must free as many bytes as it puts.
    const isFarAboveLimit = usedHistoryBytes >= 2 * historyBytes + 4 * this.peakBytes;
    const freesEnoughBytes = -growth.bytes >= (isFarAboveLimit ? growth.written : 1);
    const maySetDeletionTimestamp =
      updatesObject && growth.bytes > 0 && growth.bytes <= DELETION_TIMESTAMP_BYTES && !isFarAboveLimit;
    return freesEnoughBytes || maySetDeletionTimestamp
      ? undefined
      : this.exceededError("historyBytes", usedHistoryBytes, growth.written);
  }

  exceededError(name: QuotaExceededError["name"], use: number, added: number): QuotaExceededError {
    const { prefix, user } = this.definition;
    return { code: "quota-exceeded", prefix, user, name, limit: this.limits[name]!, use, added };
  }

  /**
   * Returns the compact revision that would bring the history down to half of its limit, or `undefined` while
   * less than three quarters of the limit are used.
   */
  suggestCompactRevision(compactRevision: Revision): Revision | undefined {
    const { historyBytes } = this.limits;
    if (historyBytes === undefined || this.history.bytesAfter(compactRevision) < 0.75 * historyBytes)
      return undefined;
    return this.history.compactRevisionToFit(historyBytes / 2);
  }

  /**
   * Whether an update of a Kubernetes object may exceed the byte limit. The overdraft is the growth beyond
   * the limit. Half of the allowed overdraft is reserved for updates that set a deletion timestamp, so that
   * other updates can't use it up.
   */
  #mayOverdraw(bytes: number): boolean {
    const overdraftMax = (this.bytes - this.overdraft) / (bytes <= DELETION_TIMESTAMP_BYTES ? 4 : 8);
    return bytes <= LAST_STATUS_BYTES && this.overdraft + bytes <= overdraftMax;
  }

  #addUsage(bytes: number, keys: number): void {
    this.bytes += bytes;
    this.keys += keys;
    this.peakBytes = Math.max(this.peakBytes, this.bytes + VERSION_OVERHEAD_BYTES * this.keys);
  }
}

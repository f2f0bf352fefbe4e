import { afterPrefix, compareBytes, copyOf, EMPTY_BYTES, textOf } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { liveBytesOf, type ReadView, type Revision } from "@quorate/mvcc";
import { HistoryMarks } from "./history-marks";
import { DELETION_MARK_BYTES, LAST_STATUS_BYTES } from "./kubernetes-objects";
import {
  VERSION_BYTES,
  type Quota,
  type QuotaDefinition,
  type QuotaExceededError,
  type QuotaLimits,
} from "./quota";

/** What a request would do to a prefix. */
export interface Growth {
  bytes: number;
  keys: number;
  /** Bytes of the keys and values that it puts. */
  written: number;
}

/** Opening an iterator takes about as long as reading this many rows. */
const SEEK_ROWS = 10;
/** A key counts as one more row for each of these. Its value doesn't count, because large ones are not read. */
const KEY_BYTES_PER_ROW = 1024;

/** A quota with its use. */
export class Account {
  bytes = 0;
  keys = 0;
  /** The most history that deleting the whole prefix would ever have made. */
  peakBytes = 0;
  /** How much the prefix has grown while it was above its limit of bytes. */
  overdraft = 0;
  readonly history = new HistoryMarks();
  /** `bytes` and `keys` lack the keys from this one on. `undefined`: all are counted. */
  uncounted: Uint8Array | undefined;
  /** Of a user with a limit of leases. */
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
      : { prefix: EMPTY_BYTES, user: textOf(name), limits };
  }

  quota(compactRevision: Revision): Quota {
    const { bytes, keys, history, leases, uncounted } = this;
    const historyBytes = history.bytesAfter(compactRevision);
    const use = { bytes, keys, historyBytes, leases: leases?.size ?? 0, counting: uncounted !== undefined };
    return { ...this.definition, use };
  }

  /** @param before The bytes of the key and its value; 0 if it doesn't exist. So is `after`. */
  resized(key: Uint8Array, before: number, after: number): void {
    if (this.uncounted !== undefined && compareBytes(key, this.uncounted) >= 0) return;
    this.#add(after - before, Math.sign(after) - Math.sign(before));
    const excess = this.bytes - (this.limits.bytes ?? Infinity);
    this.overdraft = Math.max(0, Math.min(this.overdraft + after - before, excess));
  }

  /** Forgets the counts of a prefix, so that `count` begins again. */
  uncount(): void {
    this.bytes = this.keys = this.overdraft = 0;
    this.uncounted = this.name;
  }

  /** Counts more keys. Where it stops depends only on the keys. @returns The work in rows, at least 1. */
  count(view: ReadView, rowsMax: number): number {
    using rows = view.scan("latest", this.uncounted!, afterPrefix(this.name));
    let work = SEEK_ROWS;
    let row = rows.next();
    for (; row !== undefined && work < SEEK_ROWS + rowsMax; row = rows.next()) {
      this.#add(liveBytesOf(row.key, row.value), 1);
      work += 1 + Math.floor(row.key.length / KEY_BYTES_PER_ROW);
    }
    this.uncounted = row && copyOf(row.key);
    return work;
  }

  /**
   * Returns why the prefix has no room for a request that puts keys into it.
   *
   * @param updatesObject Whether the request only updates one object of Kubernetes.
   */
  refusalOf(
    growth: Growth,
    compactRevision: Revision,
    updatesObject = false,
  ): QuotaExceededError | undefined {
    const { bytes = Infinity, keys = Infinity, historyBytes } = this.limits;
    if (
      growth.bytes > 0 &&
      this.bytes + growth.bytes > bytes &&
      !(updatesObject && this.#mayOverdraw(growth.bytes))
    )
      return this.exceeded("bytes", this.bytes, growth.bytes);
    if (growth.keys > 0 && this.keys + growth.keys > keys)
      return this.exceeded("keys", this.keys, growth.keys);
    if (historyBytes === undefined) return undefined;
    const history = this.history.bytesAfter(compactRevision);
    if (history < historyBytes) return undefined;
    // A loop that takes one byte off a large value could fill the store. So far above the limit, a write must free what it puts.
    const isFarAbove = history >= 2 * historyBytes + 4 * this.peakBytes;
    const shrinks = -growth.bytes >= (isFarAbove ? growth.written : 1);
    const mayMarkDeletion =
      updatesObject && growth.bytes > 0 && growth.bytes <= DELETION_MARK_BYTES && !isFarAbove;
    return shrinks || mayMarkDeletion ? undefined : this.exceeded("historyBytes", history, growth.written);
  }

  exceeded(name: QuotaExceededError["name"], use: number, added: number): QuotaExceededError {
    const { prefix, user } = this.definition;
    return { code: "quota-exceeded", prefix, user, name, limit: this.limits[name]!, use, added };
  }

  /** Once three quarters of the room for history are taken: the compact revision that leaves half of the room free. */
  reliefRevision(compactRevision: Revision): Revision | undefined {
    const { historyBytes } = this.limits;
    if (historyBytes === undefined || this.history.bytesAfter(compactRevision) < 0.75 * historyBytes)
      return undefined;
    return this.history.revisionLeaving(historyBytes / 2);
  }

  /** Half of the reserve is kept for the marks of deletion, so that other updates can't use it up. */
  #mayOverdraw(bytes: number): boolean {
    const reserve = (this.bytes - this.overdraft) / (bytes <= DELETION_MARK_BYTES ? 4 : 8);
    return bytes <= LAST_STATUS_BYTES && this.overdraft + bytes <= reserve;
  }

  #add(bytes: number, keys: number): void {
    this.bytes += bytes;
    this.keys += keys;
    this.peakBytes = Math.max(this.peakBytes, this.bytes + VERSION_BYTES * this.keys);
  }
}

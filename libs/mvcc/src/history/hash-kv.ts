import { compareBytes, EMPTY_BYTES, utf8, writeUint64 } from "@quorate/base";
import { ByteWriter } from "../rows/byte-writer";
import { firstEventRow } from "./event-log";
import { decodeEventRow } from "../rows/event-row";
import { DeferredValuesCrc } from "./deferred-values-crc";
import { modRevisionOfHistoryKey, prefixOfHistoryKey, userKeyOfPrefix } from "../rows/history-row";
import { modRevisionOfLatest } from "../rows/latest-row";
import { writeAfterValue, writeBeforeValue, writeTombstone } from "../rows/stored-key-value";
import { decodeHistoryVersion, decodeLatestVersion } from "../rows/stored-version";
import { UnreadValue } from "../model/unread-value";
import type { Event, Revision, StoredVersion } from "../model/types";
import { VersionRows, type VersionRow } from "../rows/version-rows";
import type { ReadView, Row, RowIterator } from "../model/view";
import { hasSeparateValue } from "../migrations/separate-values";

/**
 * A hash over many rows that is computed in steps, so that other work on the thread doesn't wait long. Must
 * be closed.
 */
export interface IncrementalHash extends Disposable {
  /**
   * Hashes the next rows. The step takes about as long as hashing `work` rows of ordinary size.
   *
   * @param work 1 or more.
   * @returns The hash once it is complete.
   */
  step(work: number): number | undefined;
}

/** The work of hashing is measured in rows. A large row counts as one extra row for each this many bytes. */
const BYTES_PER_WORK_UNIT = 4096;
/** How many bytes are buffered before they are hashed. */
const HASH_BUFFER_BYTES = 16 * 1024;
/** The hash buffer is reused after a flush only if it is at most this large. */
const RETAINED_BUFFER_BYTES_MAX = 1 << 20;

/** Returns the work of hashing a row, measured in rows of ordinary size. */
export function rowWork(row: Row): number {
  return 1 + workUnitsToRead(row.value.length);
}

function workUnitsToRead(bytes: number): number {
  return Math.floor(bytes / BYTES_PER_WORK_UNIT);
}

/**
 * The hash of etcd's HashKV over the store up to main revision `upTo`: CRC-32C over the name of etcd's
 * bucket, then over the revision and the stored key-value of each change. First come the versions that were
 * readable at the compact revision, in key order, then every later change, by revision.
 *
 * The hash is equal on all members for equal revisions and compact revisions. It doesn't depend on a member's
 * physical compaction, on how batches were divided, or on later writes.
 *
 * Until the first compaction it equals etcd's hash. Afterwards it can't: etcd hashes the first part by
 * revision and with sub revisions, which rows here don't hold.
 *
 * All iterators are opened in the constructor, so later writes don't show.
 */
export class KeyValueHash implements IncrementalHash {
  readonly #lastRevision: Revision;
  readonly #compactRevision: Revision;
  readonly #latestRows: RowIterator;
  readonly #historyRows: VersionRows;
  readonly #eventRows: RowIterator;
  readonly #crc: DeferredValuesCrc;
  #latestRow: Row | undefined;
  #historyRow: VersionRow | undefined;
  /** The decoded events of the event row that is being hashed. */
  #events: readonly Event[] = [];
  #eventIndex = 0;
  readonly #writer = new ByteWriter();
  /** A reusable buffer for the key under which etcd stores a change: main revision, "_", sub revision. */
  readonly #revisionKey = new Uint8Array(REVISION_KEY_BYTES);

  /** @param deferredValuesMax How many large values may be pending before they are read. */
  constructor(view: ReadView, upTo: Revision, compactRevision: Revision, deferredValuesMax?: number) {
    this.#lastRevision = upTo;
    this.#compactRevision = compactRevision;
    this.#revisionKey[8] = 0x5f; // "_"
    this.#latestRows = view.scan("latest", EMPTY_BYTES, compactRevision > 0 ? undefined : EMPTY_BYTES, {
      expect: Infinity,
    });
    this.#historyRows = new VersionRows(view, EMPTY_BYTES, compactRevision > 0 ? undefined : EMPTY_BYTES, {
      expect: Infinity,
    });
    this.#eventRows = view.scan("event", firstEventRow(view, (compactRevision + 1) as Revision), undefined, {
      expect: Infinity,
    });
    this.#crc = new DeferredValuesCrc(view, deferredValuesMax);
    this.#crc.add(utf8("key"));
    this.#latestRow = this.#latestRows.next();
    this.#historyRow = this.#historyRows.next();
  }

  step(work: number): number | undefined {
    let workLeft = work;
    while (workLeft > 0) {
      const workDone = this.#advance();
      if (workDone === 0) return this.#finish();
      workLeft -= workDone;
    }
    return undefined;
  }

  [Symbol.dispose](): void {
    this.#latestRows[Symbol.dispose]();
    this.#historyRows[Symbol.dispose]();
    this.#eventRows[Symbol.dispose]();
    this.#crc[Symbol.dispose]();
  }

  /**
   * Hashes the next row, deferred value or event.
   *
   * @returns The work that was done; 0 if nothing is left.
   */
  #advance(): number {
    if ((this.#latestRow || this.#historyRow) && !this.#crc.isFull) return this.#hashRetainedVersion();
    return this.#crc.hasPendingChunks ? 1 + workUnitsToRead(this.#crc.catchUp()) : this.#hashEvent();
  }

  /**
   * Reads the next row of `latest` or `history` in key order, and hashes its version if that was visible
   * at the compact revision. At most one version of each key was visible then.
   */
  #hashRetainedVersion(): number {
    const latestRow = this.#latestRow;
    const historyRow = this.#historyRow;
    const historyUserKey = historyRow && userKeyOfPrefix(prefixOfHistoryKey(historyRow.key));
    const visibleAtRevision = Math.min(this.#compactRevision, this.#lastRevision);
    if (
      latestRow !== undefined &&
      (historyUserKey === undefined || compareBytes(latestRow.key, historyUserKey) < 0)
    ) {
      // In state format 2, a large value is stored only in `history`. Such a version is hashed when its
      // `history` row is read.
      const wasVisibleAtCompaction =
        !hasSeparateValue(latestRow.value) && modRevisionOfLatest(latestRow.value) <= visibleAtRevision;
      if (wasVisibleAtCompaction) this.#hashVersion(decodeLatestVersion(latestRow.key, latestRow.value), 0);
      this.#latestRow = this.#latestRows.next();
      return rowWork(latestRow);
    }
    const { key, value, superseding } = historyRow!;
    const modRevision = modRevisionOfHistoryKey(key);
    const wasVisibleAtCompaction = modRevision <= visibleAtRevision && superseding > this.#compactRevision;
    if (wasVisibleAtCompaction)
      this.#hashVersion(decodeHistoryVersion(historyUserKey!, modRevision, value), 0);
    this.#historyRow = this.#historyRows.next();
    return rowWork(historyRow!);
  }

  /**
   * Hashes the next event, or decodes the next event row.
   *
   * @returns The work that was done; 0 if nothing is left.
   */
  #hashEvent(): number {
    const event = this.#events[this.#eventIndex];
    if (event === undefined) {
      const row = this.#eventRows.next();
      if (row === undefined) return 0;
      this.#events = decodeEventRow(row.key, row.value);
      this.#eventIndex = 0;
      return rowWork(row);
    }
    if (event.main > this.#lastRevision) return 0;
    this.#eventIndex += 1;
    if (event.main > this.#compactRevision) {
      if (event.kind === "put") this.#hashVersion(event.kv, event.sub);
      else this.#addTombstone(event);
    }
    return 1;
  }

  #hashVersion(version: StoredVersion, sub: number): void {
    const { modRevision, value } = version;
    this.#addRevision(modRevision, sub);
    writeBeforeValue(this.#writer, version);
    if (value instanceof UnreadValue) {
      this.#flushBuffer();
      this.#crc.addDeferred(value);
    } else this.#writer.raw(value);
    writeAfterValue(this.#writer, version);
    this.#flushIfFull();
  }

  #addTombstone({ main, sub, kv }: Event): void {
    this.#addRevision(main, sub);
    this.#writer.byte(TOMBSTONE_SUFFIX);
    writeTombstone(this.#writer, kv.key);
    this.#flushIfFull();
  }

  #addRevision(main: Revision, sub: number): void {
    writeUint64(this.#revisionKey, 0, main);
    writeUint64(this.#revisionKey, 9, sub);
    this.#writer.raw(this.#revisionKey);
  }

  #flushIfFull(): void {
    if (this.#writer.length >= HASH_BUFFER_BYTES) this.#flushBuffer();
  }

  #flushBuffer(): void {
    this.#crc.add(this.#writer.view(0, this.#writer.length));
    this.#writer.reset(RETAINED_BUFFER_BYTES_MAX);
  }

  #finish(): number {
    this.#flushBuffer();
    return this.#crc.crc;
  }
}

/**
 * The length of a change's key in etcd's bucket: main revision (8 bytes), "_", sub revision (8 bytes). The
 * key of a delete has one more byte, `TOMBSTONE_SUFFIX`.
 */
const REVISION_KEY_BYTES = 17;
const TOMBSTONE_SUFFIX = 0x74; // "t"

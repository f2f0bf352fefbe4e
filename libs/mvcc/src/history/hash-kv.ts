import { compareBytes, EMPTY_BYTES, utf8, writeUint64 } from "@quorate/base";
import { ByteWriter } from "../rows/byte-writer";
import { firstEventRow } from "./event-log";
import { decodeEventRow } from "../rows/event-row";
import { LateValuesCrc } from "./late-values-crc";
import { modOfHistoryKey, prefixOfHistoryKey, userKeyOfPrefix } from "../rows/history-row";
import { modOfLatest } from "../rows/latest-row";
import { writeAfterValue, writeBeforeValue, writeTombstone } from "../rows/stored-key-value";
import { versionInHistory, versionInLatest } from "../rows/stored-version";
import { UnreadValue } from "../model/unread-value";
import type { Event, Revision, StoredVersion } from "../model/types";
import { VersionRows, type VersionRow } from "../rows/version-rows";
import type { ReadView, Row, RowIterator } from "../model/view";
import { isSeparate } from "../migrations/separate-values";

/** A hash over many rows that is computed in steps, so that other work on the thread doesn't wait long. Must be closed. */
export interface HashRun extends Disposable {
  /**
   * Continues for about the time that `work` rows of ordinary size take.
   *
   * @param work 1 or more.
   * @returns The hash once it is complete.
   */
  step(work: number): number | undefined;
}

/** This many bytes of a row count as one more row. */
const BYTES_PER_WORK = 4096;
/** Bytes that are hashed at once. */
const HASHED_BYTES_MIN = 16 * 1024;
const KEEP_BYTES_MAX = 1 << 20;

/** The cost of a row, in the unit of {@link HashRun.step}. */
export function workOf(row: Row): number {
  return 1 + workToRead(row.value.length);
}

function workToRead(bytes: number): number {
  return Math.floor(bytes / BYTES_PER_WORK);
}

/**
 * The hash of etcd's HashKV over the store up to main revision `upTo`: CRC-32C over the name of etcd's bucket, then over the
 * revision and the stored key-value of each change. First come the versions that were readable at the compact revision, in key
 * order, then every later change, by revision.
 *
 * The hash is equal on all members for equal revisions and compact revisions. It doesn't depend on a member's physical compaction,
 * on how batches were divided, or on later writes.
 *
 * Until the first compaction it equals etcd's hash. Afterwards it can't: etcd hashes the first part by revision and with sub
 * revisions, which rows here don't hold.
 *
 * All iterators are opened in the constructor, so later writes don't show.
 */
export class KeyValueHash implements HashRun {
  readonly #upTo: Revision;
  readonly #compactRevision: Revision;
  readonly #latest: RowIterator;
  readonly #history: VersionRows;
  readonly #eventRows: RowIterator;
  readonly #crc: LateValuesCrc;
  #latestRow: Row | undefined;
  #historyRow: VersionRow | undefined;
  /** The events of the current row. */
  #events: readonly Event[] = [];
  #eventAt = 0;
  readonly #writer = new ByteWriter();
  readonly #revisionKey = new Uint8Array(REVISION_KEY_BYTES);

  /** @param lateValuesMax How many large values may wait to be read. */
  constructor(view: ReadView, upTo: Revision, compactRevision: Revision, lateValuesMax?: number) {
    this.#upTo = upTo;
    this.#compactRevision = compactRevision;
    this.#revisionKey[8] = 0x5f; // "_"
    this.#latest = view.scan("latest", EMPTY_BYTES, compactRevision > 0 ? undefined : EMPTY_BYTES, {
      expect: Infinity,
    });
    this.#history = new VersionRows(view, EMPTY_BYTES, compactRevision > 0 ? undefined : EMPTY_BYTES, {
      expect: Infinity,
    });
    this.#eventRows = view.scan("event", firstEventRow(view, (compactRevision + 1) as Revision), undefined, {
      expect: Infinity,
    });
    this.#crc = new LateValuesCrc(view, lateValuesMax);
    this.#crc.add(utf8("key"));
    this.#latestRow = this.#latest.next();
    this.#historyRow = this.#history.next();
  }

  step(work: number): number | undefined {
    let left = work;
    while (left > 0) {
      const done = this.#goOn();
      if (done === 0) return this.#finish();
      left -= done;
    }
    return undefined;
  }

  [Symbol.dispose](): void {
    this.#latest[Symbol.dispose]();
    this.#history[Symbol.dispose]();
    this.#eventRows[Symbol.dispose]();
    this.#crc[Symbol.dispose]();
  }

  /** @returns The work that was done; 0 if there is none left. */
  #goOn(): number {
    if ((this.#latestRow || this.#historyRow) && !this.#crc.isFull) return this.#hashKept();
    return this.#crc.isBehind ? 1 + workToRead(this.#crc.catchUp()) : this.#hashEvent();
  }

  /** Reads the next row of `latest` or `history`, by key. At most one version of each key was readable. */
  #hashKept(): number {
    const latest = this.#latestRow;
    const past = this.#historyRow;
    const pastKey = past && userKeyOfPrefix(prefixOfHistoryKey(past.key));
    const at = Math.min(this.#compactRevision, this.#upTo);
    if (latest !== undefined && (pastKey === undefined || compareBytes(latest.key, pastKey) < 0)) {
      // If the value is separate, the version is hashed with its row of `history`.
      const isKept = !isSeparate(latest.value) && modOfLatest(latest.value) <= at;
      if (isKept) this.#add(versionInLatest(latest.key, latest.value), 0);
      this.#latestRow = this.#latest.next();
      return workOf(latest);
    }
    const { key, value, superseding } = past!;
    const mod = modOfHistoryKey(key);
    const isKept = mod <= at && superseding > this.#compactRevision;
    if (isKept) this.#add(versionInHistory(pastKey!, mod, value), 0);
    this.#historyRow = this.#history.next();
    return workOf(past!);
  }

  /** @returns 0 if there is none left. */
  #hashEvent(): number {
    const event = this.#events[this.#eventAt];
    if (event === undefined) {
      const row = this.#eventRows.next();
      if (row === undefined) return 0;
      this.#events = decodeEventRow(row.key, row.value);
      this.#eventAt = 0;
      return workOf(row);
    }
    if (event.main > this.#upTo) return 0;
    this.#eventAt += 1;
    if (event.main > this.#compactRevision) {
      if (event.kind === "put") this.#add(event.kv, event.sub);
      else this.#addTombstone(event);
    }
    return 1;
  }

  #add(version: StoredVersion, sub: number): void {
    const { modRevision, value } = version;
    this.#addRevision(modRevision, sub);
    writeBeforeValue(this.#writer, version);
    if (value instanceof UnreadValue) {
      this.#hashWritten();
      this.#crc.addLate(value);
    } else this.#writer.raw(value);
    writeAfterValue(this.#writer, version);
    this.#hashIfMany();
  }

  #addTombstone({ main, sub, kv }: Event): void {
    this.#addRevision(main, sub);
    this.#writer.byte(TOMBSTONE_MARK);
    writeTombstone(this.#writer, kv.key);
    this.#hashIfMany();
  }

  #addRevision(main: Revision, sub: number): void {
    writeUint64(this.#revisionKey, 0, main);
    writeUint64(this.#revisionKey, 9, sub);
    this.#writer.raw(this.#revisionKey);
  }

  #hashIfMany(): void {
    if (this.#writer.length >= HASHED_BYTES_MIN) this.#hashWritten();
  }

  #hashWritten(): void {
    this.#crc.add(this.#writer.view(0, this.#writer.length));
    this.#writer.reset(KEEP_BYTES_MAX);
  }

  #finish(): number {
    this.#hashWritten();
    return this.#crc.crc;
  }
}

/** The key of a change in etcd's bucket: main revision, "_", sub revision. A delete has one more byte. */
const REVISION_KEY_BYTES = 17;
const TOMBSTONE_MARK = 0x74; // "t"

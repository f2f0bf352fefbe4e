import {
  afterPrefix,
  concatBytes,
  crc32,
  readUint32,
  readUint64,
  utf8,
  writeUint32,
  writeUint64,
} from "@quorate/base";
import { writeLease } from "@quorate/lease";
import type { KeyValue } from "@quorate/mvcc";
import type { StateBatch, StateView } from "../columns";

/**
 * While a store is loaded from etcd, each batch that supersedes key versions writes one temporary row into
 * `meta`:
 *
 * - key: "loading-ended", the batch's last revision (8 bytes)
 * - value, for each revision: the revision (8 bytes), and the sum of the hashes of the versions that were
 *   superseded before it (4 bytes)
 */
const HASH_ROW_PREFIX = utf8("loading-ended");
const RECORD_BYTES = 12;

const versionFieldsBuffer = new Uint8Array(36);

export function hashOfVersion({ key, value, createRevision, modRevision, version, lease }: KeyValue): number {
  // `writeLease` expects a zeroed buffer.
  versionFieldsBuffer.fill(0);
  writeUint64(versionFieldsBuffer, 0, createRevision);
  writeUint64(versionFieldsBuffer, 8, modRevision);
  writeUint64(versionFieldsBuffer, 16, version);
  writeLease(versionFieldsBuffer, 24, lease);
  writeUint32(versionFieldsBuffer, 32, key.length);
  const hashWithoutValue = crc32(key, crc32(versionFieldsBuffer));
  return value.length === 0 ? hashWithoutValue : crc32(value, hashWithoutValue);
}

export interface LoadingSums {
  /** The sum of the hashes of all current versions. */
  readonly current: number;
  /** The sum, over all superseded versions, of the version's hash plus the revision that superseded it. */
  readonly ended: number;
}

/**
 * A hash of all readable key versions, updated incrementally while a store is loaded from etcd. With it,
 * members can compare their stores without reading them. The hash is made of sums, so it doesn't depend on
 * which compacted versions a member has seen.
 */
export class LoadingHash implements LoadingSums {
  current: number;
  ended: number;
  /**
   * The records for the next row that `flush` writes. `main` is a revision, and `endedBefore` is the sum
   * `ended` before that revision's changes.
   */
  #pendingRecords: { readonly main: number; readonly endedBefore: number }[] = [];

  constructor({ current, ended }: LoadingSums) {
    this.current = current;
    this.ended = ended;
  }

  /**
   * Records a change of a key at `revision`. `supersededHash` is missing if the key is new, and `newHash` is
   * missing if the key is deleted.
   */
  recordChange(revision: number, supersededHash: number | undefined, newHash: number | undefined): void {
    this.current = (this.current + (newHash ?? 0) - (supersededHash ?? 0)) >>> 0;
    if (supersededHash === undefined) return;
    if (this.#pendingRecords.at(-1)?.main !== revision)
      this.#pendingRecords.push({ main: revision, endedBefore: this.ended });
    this.ended = (this.ended + supersededHash + (revision >>> 0)) >>> 0;
  }

  /** Removes the hash of a current version, as if that version had never existed. */
  removeVersion(versionHash: number): void {
    this.current = (this.current - versionHash) >>> 0;
  }

  /** Writes the pending records as one row. Must not be called in the middle of a revision's changes. */
  flush(batch: StateBatch): void {
    const lastRecord = this.#pendingRecords.at(-1);
    if (lastRecord === undefined) return;
    const row = new Uint8Array(this.#pendingRecords.length * RECORD_BYTES);
    for (const [index, { main, endedBefore }] of this.#pendingRecords.entries()) {
      writeUint64(row, index * RECORD_BYTES, main);
      writeUint32(row, index * RECORD_BYTES + 8, endedBefore);
    }
    batch.put("meta", rowKey(lastRecord.main), row);
    this.#pendingRecords = [];
  }

  /**
   * Returns the hash of all key versions that stay readable after a compaction at `compactRevision`. All
   * changes must be flushed first.
   */
  hashFrom(view: StateView, compactRevision: number): number {
    using rows = view.scan("meta", rowKey(compactRevision + 1), afterPrefix(HASH_ROW_PREFIX));
    const row = rows.next()?.value;
    let offset = 0;
    while (row !== undefined && readUint64(row, offset) <= compactRevision) offset += RECORD_BYTES;
    const compactedVersionsSum = row === undefined ? this.ended : readUint32(row, offset + 8);
    const sums = new Uint8Array(8);
    writeUint32(sums, 0, this.current);
    writeUint32(sums, 4, (this.ended - compactedVersionsSum) >>> 0);
    return crc32(sums);
  }

  /** Deletes the hash rows that are needed only for compact revisions below `compactRevision`. */
  static compact(view: StateView, batch: StateBatch, compactRevision: number): void {
    using rows = view.scan("meta", HASH_ROW_PREFIX, rowKey(compactRevision + 1), { keysOnly: true });
    for (let row = rows.next(); row !== undefined; row = rows.next()) batch.del("meta", row.key);
  }
}

function rowKey(mainRevision: number): Uint8Array {
  const revisionBytes = new Uint8Array(8);
  writeUint64(revisionBytes, 0, mainRevision);
  return concatBytes([HASH_ROW_PREFIX, revisionBytes]);
}

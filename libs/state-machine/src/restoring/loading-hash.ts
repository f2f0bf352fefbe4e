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
 * The rows of `meta` that exist while a store is loaded, one for each batch that supersedes versions:
 *
 *   "loading-ended", last revision (8)    for each revision: the revision (8), and the sum of the versions that ended before it (4)
 */
const PREFIX = utf8("loading-ended");
const RECORD_BYTES = 12;

const fields = new Uint8Array(36);

export function hashOfVersion({ key, value, createRevision, modRevision, version, lease }: KeyValue): number {
  // `writeLease` needs zeros.
  fields.fill(0);
  writeUint64(fields, 0, createRevision);
  writeUint64(fields, 8, modRevision);
  writeUint64(fields, 16, version);
  writeLease(fields, 24, lease);
  writeUint32(fields, 32, key.length);
  const head = crc32(key, crc32(fields));
  return value.length === 0 ? head : crc32(value, head);
}

export interface LoadingSums {
  /** The sum of the hashes of all current versions. */
  readonly current: number;
  /** The sum of the hashes of all superseded versions, each with the revision that superseded it. */
  readonly ended: number;
}

/**
 * A hash of all readable versions that is kept up to date while a store is loaded, so that members can
 * compare their stores without reading them. It is made of sums, and so doesn't depend on which compacted
 * versions a member has seen.
 */
export class LoadingHash implements LoadingSums {
  current: number;
  ended: number;
  /** The records for the next row that `flush` writes. */
  #revisions: { readonly main: number; readonly endedBefore: number }[] = [];

  constructor({ current, ended }: LoadingSums) {
    this.current = current;
    this.ended = ended;
  }

  /**
   * Records a change at revision `main`, which supersedes one version and creates another. Either hash may be
   * missing.
   */
  recordChange(main: number, supersededHash: number | undefined, newHash: number | undefined): void {
    this.current = (this.current + (newHash ?? 0) - (supersededHash ?? 0)) >>> 0;
    if (supersededHash === undefined) return;
    if (this.#revisions.at(-1)?.main !== main) this.#revisions.push({ main, endedBefore: this.ended });
    this.ended = (this.ended + supersededHash + (main >>> 0)) >>> 0;
  }

  /** Removes the hash of a current version, as if that version had never existed. */
  removeVersion(versionHash: number): void {
    this.current = (this.current - versionHash) >>> 0;
  }

  /** Writes the pending records as one row. It must be called between two revisions. */
  flush(batch: StateBatch): void {
    const last = this.#revisions.at(-1);
    if (last === undefined) return;
    const row = new Uint8Array(this.#revisions.length * RECORD_BYTES);
    for (const [index, { main, endedBefore }] of this.#revisions.entries()) {
      writeUint64(row, index * RECORD_BYTES, main);
      writeUint32(row, index * RECORD_BYTES + 8, endedBefore);
    }
    batch.put("meta", rowKey(last.main), row);
    this.#revisions = [];
  }

  /** The hash of what can be read from `compactRevision` on. All changes must be flushed. */
  hashFrom(view: StateView, compactRevision: number): number {
    using rows = view.scan("meta", rowKey(compactRevision + 1), afterPrefix(PREFIX));
    const row = rows.next()?.value;
    let offset = 0;
    while (row !== undefined && readUint64(row, offset) <= compactRevision) offset += RECORD_BYTES;
    const endedBefore = row === undefined ? this.ended : readUint32(row, offset + 8);
    const sums = new Uint8Array(8);
    writeUint32(sums, 0, this.current);
    writeUint32(sums, 4, (this.ended - endedBefore) >>> 0);
    return crc32(sums);
  }

  /** Deletes the rows that no compact revision from `compactRevision` on needs. */
  static compact(view: StateView, batch: StateBatch, compactRevision: number): void {
    using rows = view.scan("meta", PREFIX, rowKey(compactRevision + 1), { keysOnly: true });
    for (let row = rows.next(); row !== undefined; row = rows.next()) batch.del("meta", row.key);
  }
}

function rowKey(main: number): Uint8Array {
  const revision = new Uint8Array(8);
  writeUint64(revision, 0, main);
  return concatBytes([PREFIX, revision]);
}

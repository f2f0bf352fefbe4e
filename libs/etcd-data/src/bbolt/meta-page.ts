import { CorruptDatabaseError } from "../file/errors";
import {
  fnv64a,
  BBOLT_MAGIC,
  META_BYTES,
  PAGE_BYTES_MAX,
  PAGE_BYTES_MIN,
  PAGE_HEADER_BYTES,
  PageFlag,
  readUint64LE,
  VERSION,
  toDataView,
  writeUint64LE,
} from "./page-layout";
import type { ReadAt } from "../file/read-at";

/** The content of a meta page, the first or second page of a database. */
export interface Meta {
  readonly pageBytes: number;
  /** The id of the root page of the top-level bucket. */
  readonly root: number;
  /** The id of the page that lists the free pages. `Infinity` if the file has no freelist. */
  readonly freelist: number;
  /** bbolt's high water mark: the number of pages in use. All page ids are below this number. */
  readonly highWater: number;
  /** The id of the transaction that wrote this meta page. */
  readonly transaction: number;
}

const CHECKSUM_OFFSET = META_BYTES - 8;

export function encodeMetaPage(pageId: number, meta: Meta): Uint8Array {
  const bytes = new Uint8Array(meta.pageBytes);
  const header = toDataView(bytes);
  writeUint64LE(header, 0, pageId);
  header.setUint16(8, PageFlag.META, true);
  const body = bytes.subarray(PAGE_HEADER_BYTES, PAGE_HEADER_BYTES + META_BYTES);
  const view = toDataView(body);
  view.setUint32(0, BBOLT_MAGIC, true);
  view.setUint32(4, VERSION, true);
  view.setUint32(8, meta.pageBytes, true);
  writeUint64LE(view, 16, meta.root);
  writeUint64LE(view, 32, meta.freelist);
  writeUint64LE(view, 40, meta.highWater);
  writeUint64LE(view, 48, meta.transaction);
  view.setBigUint64(CHECKSUM_OFFSET, fnv64a(body.subarray(0, CHECKSUM_OFFSET)), true);
  return bytes;
}

/**
 * Returns the valid meta page with the newest transaction.
 *
 * @throws {CorruptDatabaseError} Both meta pages are invalid.
 */
export function readMeta(readAt: ReadAt): Meta {
  const metas = [tryReadMeta(readAt, 0)];
  // The offset of the second meta page is the page size, which is stored in the first meta page. If the first
  // meta page is invalid, every possible page size is tried.
  if (metas[0] !== undefined) metas.push(tryReadMeta(readAt, metas[0].pageBytes));
  else
    for (let pageBytes = PAGE_BYTES_MIN; pageBytes <= PAGE_BYTES_MAX; pageBytes *= 2) {
      const meta = tryReadMeta(readAt, pageBytes);
      if (meta?.pageBytes === pageBytes) metas.push(meta);
    }
  const [newest] = metas.filter((meta) => meta !== undefined).sort((a, b) => b.transaction - a.transaction);
  if (newest === undefined) throw new CorruptDatabaseError("meta pages", "both are invalid");
  return newest;
}

/**
 * Returns true if the file has bbolt's magic number, even if the database is corrupt. Returns false for any
 * other kind of file.
 */
export function isDatabase(readAt: ReadAt): boolean {
  for (let offset = 0; offset <= PAGE_BYTES_MAX; offset = Math.max(PAGE_BYTES_MIN, offset * 2)) {
    const bytes = readAt(offset + PAGE_HEADER_BYTES, 4);
    if (bytes.length === 4 && toDataView(bytes).getUint32(0, true) === BBOLT_MAGIC) return true;
  }
  return false;
}

function tryReadMeta(readAt: ReadAt, offset: number): Meta | undefined {
  const bytes = readAt(offset + PAGE_HEADER_BYTES, META_BYTES);
  if (bytes.length < META_BYTES) return undefined;
  const view = toDataView(bytes);
  if (view.getUint32(0, true) !== BBOLT_MAGIC || view.getUint32(4, true) !== VERSION) return undefined;
  if (view.getBigUint64(CHECKSUM_OFFSET, true) !== fnv64a(bytes.subarray(0, CHECKSUM_OFFSET)))
    return undefined;
  const pageBytes = view.getUint32(8, true);
  const isValidPageSize =
    pageBytes >= PAGE_BYTES_MIN && pageBytes <= PAGE_BYTES_MAX && isPowerOfTwo(pageBytes);
  const rootPageId = readUint64LE(view, 16);
  const highWater = readUint64LE(view, 40);
  const transactionId = readUint64LE(view, 48);
  if (!isValidPageSize || rootPageId === undefined || highWater === undefined || transactionId === undefined)
    return undefined;
  // A freelist page id of 2^64-1 means that the file has no freelist. That value is returned as `Infinity`.
  return {
    pageBytes,
    root: rootPageId,
    highWater,
    transaction: transactionId,
    freelist: readUint64LE(view, 32) ?? Number.POSITIVE_INFINITY,
  };
}

function isPowerOfTwo(value: number): boolean {
  return (value & (value - 1)) === 0;
}

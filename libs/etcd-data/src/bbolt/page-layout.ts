/*
 * The layout of a database file. All numbers are little endian, as on the machines that etcd supports.
 *
 *   page            id (8), flags (2), count of elements (2), overflow: pages that follow and belong to it (4), elements
 *   leaf element    flags (4), position of its key, counted from the element's first byte (4), key size (4), value size (4)
 *   branch element  position of its key (4), key size (4), id of the child page (8)
 *   bucket value    root page (8), sequence (8); if the root is 0, the bucket is inline: its only page follows in the value
 *   meta            magic (4), version (4), page size (4), flags (4), root bucket (16), freelist page (8),
 *                   high water mark (8), transaction (8), FNV-1a of all before it (8)
 *
 * Pages 0 and 1 are meta pages. The valid one with the newer transaction is used. Keys and values follow all elements of a
 * page.
 */
export const BBOLT_MAGIC = 0xed0cdaed;
/** The version of bbolt's file format. */
export const VERSION = 2;

export const PAGE_HEADER_BYTES = 16;
export const ELEMENT_BYTES = 16;
export const BUCKET_HEADER_BYTES = 16;
export const META_BYTES = 64;

export const PageFlag = { BRANCH: 1, LEAF: 2, META: 4, FREELIST: 16 } as const;

/** Flag of a leaf element whose value is a bucket. */
export const BUCKET_FLAG = 1;

export const PAGE_BYTES_MIN = 1024;
export const PAGE_BYTES_MAX = 65_536;

/** Reads a 64-bit number such as a page id. Returns `undefined` if it is above 2^53-1. */
export function readUint64LE(view: DataView, offset: number): number | undefined {
  const value = view.getUint32(offset + 4, true) * 0x1_0000_0000 + view.getUint32(offset, true);
  return Number.isSafeInteger(value) ? value : undefined;
}

export function writeUint64LE(view: DataView, offset: number, value: number): void {
  view.setUint32(offset, value >>> 0, true);
  view.setUint32(offset + 4, Math.floor(value / 0x1_0000_0000), true);
}

export function toDataView(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

const FNV_OFFSET = 0xcbf29ce484222325n;
const FNV_PRIME = 0x100000001b3n;

/**
 * Computes the 64-bit FNV-1a hash. Suitable only for a few dozen bytes, because bigint arithmetic is slow.
 */
export function fnv64a(bytes: Uint8Array): bigint {
  let hash = FNV_OFFSET;
  for (const byte of bytes) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * FNV_PRIME);
  return hash;
}

import { binaryString, ByteArena, UNPOOLED_ALLOCATOR, pushAll } from "@quorate/base";
import type { LeaseId, LeaseRecord } from "@quorate/lease";
import { keyFromBinaryString, readNamed, type NamedRows } from "@quorate/mvcc";
import { ALL_RECORDS, attachmentRange, idOfRecordKey, decodeRecord } from "./lease-rows";
import type { StateView } from "./columns";

/** Every lease in the store, without its keys. O(leases). */
export function storedLeases(view: StateView): LeaseRecord[] {
  const records: LeaseRecord[] = [];
  using rows = view.scan("lease", ALL_RECORDS.from, ALL_RECORDS.to);
  for (let row = rows.next(); row !== undefined; row = rows.next()) {
    records.push(decodeRecord(idOfRecordKey(row.key), row.value));
  }
  return records;
}

/**
 * A lease with at most this many keys counts as small. Most leases are small, and for them an arena allocator
 * or a second scan isn't worth its cost.
 */
const SMALL_LEASE_KEYS_MAX = 100;

/** The maximum number of a lease's keys in one page that is read from the store. */
const READ_KEYS_MAX = 1000;

/** The keys attached to one lease, ascending. O(keys of the lease). */
export function storedLeaseKeys(view: StateView, id: LeaseId): Uint8Array[] {
  return keysFromBinaryStrings([...storedLeasePages(view, id)].flat());
}

/** Returns the keys of a lease, or `undefined` if their total size exceeds `bytesMax`. */
export function leaseKeysIfSmall(view: StateView, id: LeaseId, bytesMax: number): Uint8Array[] | undefined {
  const binaryKeys: string[] = [];
  let bytes = 0;
  for (const page of storedLeasePages(view, id)) {
    for (const binaryKey of page) bytes += binaryKey.length;
    if (bytes > bytesMax) return undefined;
    pushAll(binaryKeys, page);
  }
  return keysFromBinaryStrings(binaryKeys);
}

/** The limits of one chunk of a scan, which takes about a millisecond. */
const CHUNK_LIMITS = { keys: 250, bytes: 128 * 1024 };

/**
 * Yields the keys of a lease in chunks, as they are at the time of this call. The caller must dispose of the
 * result.
 */
export function scanLeaseKeys(view: StateView, id: LeaseId): Iterable<readonly Uint8Array[]> & Disposable {
  const { from, to } = attachmentRange(id);
  const rows = view.scan("lease", from, to, { keysOnly: true });
  return {
    *[Symbol.iterator]() {
      let chunk: Uint8Array[] = [];
      let bytes = 0;
      for (let row = rows.next(); row !== undefined; row = rows.next()) {
        chunk.push(row.key.subarray(from.length));
        bytes += row.key.length;
        if (chunk.length < CHUNK_LIMITS.keys && bytes < CHUNK_LIMITS.bytes) continue;
        yield chunk;
        chunk = [];
        bytes = 0;
      }
      yield chunk;
    },
    [Symbol.dispose]: () => rows[Symbol.dispose](),
  };
}

export function keysFromBinaryStrings(binaryKeys: readonly string[]): Uint8Array[] {
  const memory = binaryKeys.length > SMALL_LEASE_KEYS_MAX ? new ByteArena() : UNPOOLED_ALLOCATOR;
  return binaryKeys.map((binaryKey) => keyFromBinaryString(binaryKey, memory));
}

/** Yields the keys of a lease as binary strings, in non-empty pages. No scan stays open between two pages. */
export function* storedLeasePages(view: StateView, id: LeaseId): Generator<readonly string[], void, void> {
  const { from: prefix, to } = attachmentRange(id);
  const scanOptions = { to, sharedBytes: prefix.length, keysOnly: true, rowsMax: READ_KEYS_MAX };
  for (let page = firstPage(view, prefix, to); page.names.length > 0;) {
    yield page.names;
    if (page.isLast) return;
    page = readNamed(view, "lease", {
      ...scanOptions,
      from: keyFromBinaryString(`${page.names.at(-1)!}\0`, UNPOOLED_ALLOCATOR, prefix),
    });
  }
}

/** Reads the first page of a lease's keys with a plain scan, which is cheapest for a small lease. */
function firstPage(
  view: StateView,
  prefix: Uint8Array,
  to: Uint8Array | undefined,
): Omit<NamedRows, "values"> {
  const binaryKeys: string[] = [];
  using rows = view.scan("lease", prefix, to, { keysOnly: true });
  for (let bytes = 0; binaryKeys.length < SMALL_LEASE_KEYS_MAX && bytes < CHUNK_LIMITS.bytes;) {
    const row = rows.next();
    if (row === undefined) return { names: binaryKeys, isLast: true };
    binaryKeys.push(binaryString(row.key.subarray(prefix.length)));
    bytes += row.key.length;
  }
  return { names: binaryKeys, isLast: false };
}

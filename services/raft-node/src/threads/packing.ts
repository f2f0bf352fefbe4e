import type { Entry, EntryType, LogIndex, Term } from "@quorate/raft";
import type { LeaseId, LeaseRecord } from "@quorate/lease";
import type { RecordReader, RecordWriter } from "./records";

const ENTRY_TYPES: readonly EntryType[] = ["command", "empty", "configuration"];
/**
 * The number of 8-byte slots that each log entry needs in addition to its data: for its term, type, chain
 * hash and length, and for the padding after the data.
 */
const SLOTS_PER_ENTRY = 5;

/**
 * Encodes log entries for another thread. They must be consecutive, because only the first index is written.
 *
 * @param entries Consecutive entries.
 */
export function writeEntries(entries: readonly Entry[], record: RecordWriter): void {
  let dataBytes = 0;
  for (const { data } of entries) dataBytes += data.length;
  record.reserve(2 + SLOTS_PER_ENTRY * entries.length, dataBytes);
  record.number(entries.length);
  record.number(entries[0]?.index ?? 0);
  for (const { term, type, chain, data } of entries) {
    record.number(term);
    record.number(ENTRY_TYPES.indexOf(type));
    record.number(chain);
    record.bytes(data);
  }
}

export function readEntries(record: RecordReader): Entry[] {
  const entryCount = record.number();
  const firstIndex = record.number();
  const entries: Entry[] = [];
  for (let offset = 0; offset < entryCount; offset += 1) {
    entries.push({
      index: (firstIndex + offset) as LogIndex,
      term: record.number() as Term,
      type: ENTRY_TYPES[record.number()]!,
      chain: record.number(),
      data: record.bytes(),
    });
  }
  return entries;
}

/**
 * Leases packed into typed arrays, which can be transferred between threads. Otherwise hundreds of thousands
 * of objects would be cloned one by one.
 */
export interface PackedLeases {
  readonly ids: BigInt64Array<ArrayBuffer>;
  /** TTL, sequence and checkpointed remaining TTL of each lease. */
  readonly numbers: Float64Array<ArrayBuffer>;
}

const NUMBERS_PER_LEASE = 3;

export function packLeases(leases: readonly LeaseRecord[]): PackedLeases {
  const ids = new BigInt64Array(leases.length);
  const numbers = new Float64Array(leases.length * NUMBERS_PER_LEASE);
  for (const [index, { id, ttlSeconds, sequence, remainingSeconds }] of leases.entries()) {
    ids[index] = id;
    numbers.set([ttlSeconds, sequence, remainingSeconds], index * NUMBERS_PER_LEASE);
  }
  return { ids, numbers };
}

export function unpackLeases({ ids, numbers }: PackedLeases): LeaseRecord[] {
  return Array.from(ids, (id, index) => ({
    id: id as LeaseId,
    ttlSeconds: numbers[index * NUMBERS_PER_LEASE]!,
    sequence: numbers[index * NUMBERS_PER_LEASE + 1]!,
    remainingSeconds: numbers[index * NUMBERS_PER_LEASE + 2]!,
  }));
}

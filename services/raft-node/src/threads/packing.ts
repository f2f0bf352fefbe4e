import type { Entry, EntryType, LogIndex, Term } from "@quorate/raft";
import type { LeaseId, LeaseRecord } from "@quorate/lease";

/**
 * Consecutive entries as one transferable buffer and flat arrays. Posting the entries themselves would copy the whole
 * receive buffer behind each `data` view, once per entry.
 */
export interface PackedEntries {
  readonly first: LogIndex;
  readonly terms: readonly Term[];
  readonly types: readonly EntryType[];
  readonly chains: readonly number[];
  /** The end of each entry's data in `data`. */
  readonly ends: readonly number[];
  readonly data: Uint8Array<ArrayBuffer>;
}

export function packEntries(entries: readonly Entry[]): PackedEntries {
  let length = 0;
  for (const entry of entries) length += entry.data.length;
  const data = new Uint8Array(length);
  const ends = new Array<number>(entries.length);
  let offset = 0;
  entries.forEach((entry, at) => {
    data.set(entry.data, offset);
    offset += entry.data.length;
    ends[at] = offset;
  });
  return {
    first: entries[0]?.index ?? (0 as LogIndex),
    terms: entries.map((entry) => entry.term),
    types: entries.map((entry) => entry.type),
    chains: entries.map((entry) => entry.chain),
    ends,
    data,
  };
}

/** Returns the entries. Their data are views into the one buffer. */
export function unpackEntries(packed: PackedEntries): Entry[] {
  let start = 0;
  return packed.ends.map((end, at) => {
    const entry: Entry = {
      index: (packed.first + at) as LogIndex,
      term: packed.terms[at]!,
      type: packed.types[at]!,
      chain: packed.chains[at]!,
      data: packed.data.subarray(start, end),
    };
    start = end;
    return entry;
  });
}

/** Leases as flat arrays that move between threads. Otherwise hundreds of thousands of objects would be copied one by one. */
export interface PackedLeases {
  readonly ids: BigInt64Array<ArrayBuffer>;
  /** TTL, sequence and checkpointed remaining TTL of each lease. */
  readonly numbers: Float64Array<ArrayBuffer>;
}

const NUMBERS = 3;

export function packLeases(leases: readonly LeaseRecord[]): PackedLeases {
  const ids = new BigInt64Array(leases.length);
  const numbers = new Float64Array(leases.length * NUMBERS);
  for (const [at, { id, ttlSeconds, sequence, remainingSeconds }] of leases.entries()) {
    ids[at] = id;
    numbers.set([ttlSeconds, sequence, remainingSeconds], at * NUMBERS);
  }
  return { ids, numbers };
}

export function unpackLeases({ ids, numbers }: PackedLeases): LeaseRecord[] {
  return Array.from(ids, (id, at) => ({
    id: id as LeaseId,
    ttlSeconds: numbers[at * NUMBERS]!,
    sequence: numbers[at * NUMBERS + 1]!,
    remainingSeconds: numbers[at * NUMBERS + 2]!,
  }));
}

import { Reader } from "protobufjs/minimal";
import { BYTES, NESTING_MAX } from "../encoding/messages";

// An entry of a list may take two bytes in a request, and a hundred times as much once it is decoded. So
// entries are counted first.

/**
 * The most entries in all lists of one request. Transactions within the default of `--max-txn-ops` have far
 * fewer.
 */
export const LIST_ENTRIES_MAX = 65_536;
/**
 * The factor by which a message with many requests may exceed the limit of one: a batch of calls, or the
 * commands of a watch stream.
 */
export const BATCH_ENTRIES_FACTOR = 4;

/** Returns the limit for one request, with room for a transaction whose three lists are full. */
export function listEntriesMax(txnOpsMax: number): number {
  return Math.max(LIST_ENTRIES_MAX, 3 * txnOpsMax);
}

/** The fields of a message that are lists or contain lists, by their numbers. */
export interface ListFields {
  [field: number]: {
    /**
     * How many entries each occurrence of the field counts as, or 0 if it is no list. `packed` means that one
     * occurrence may hold many numbers.
     */
    readonly entries: number | "packed";
    readonly inner?: ListFields;
  };
}

const LIST = { entries: 1 };
const PACKED = { entries: "packed" } as const;
const TXN: ListFields = { 1: LIST };
TXN[2] = TXN[3] = { entries: 1, inner: { 4: { entries: 0, inner: TXN } } };

/** The requests that have lists, by their full names. A spec compares this table with the proto files. */
export const REQUEST_LISTS: Readonly<Record<string, ListFields>> = {
  "etcdserverpb.TxnRequest": TXN,
  "etcdserverpb.WatchRequest": { 1: { entries: 0, inner: { 5: PACKED } } },
  "etcdserverpb.MemberAddRequest": { 1: LIST },
  "etcdserverpb.MemberUpdateRequest": { 2: LIST },
  "quorate.api.v1.RevisionTimesRequest": { 1: PACKED },
};

/**
 * The list fields of a batch request. A call counts as 12 entries, because it takes much more memory than an
 * entry of a transaction.
 */
export const BATCH_LISTS: ListFields = { 1: { entries: 12, inner: { 4: { entries: 0, inner: TXN } } } };

/** The list fields of both WatchOpen and WatchControl. */
export const WATCH_COMMAND_LISTS: ListFields = {
  4: { entries: 1, inner: { 3: { entries: 0, inner: { 1: PACKED } } } },
};

/**
 * True if the lists of an encoded message have more than `max` entries. A malformed message is counted as far
 * as it can be read.
 */
export function hasMoreEntries(message: Uint8Array, lists: ListFields, max: number): boolean {
  // A message counts as at most 6 entries per byte, so a short one needs no scan.
  if (message.length * 6 <= max) return false;
  const reader = Reader.create(message);
  let entries = 0;
  const count = (fields: ListFields, end: number, depth: number): void => {
    while (reader.pos < end && entries <= max) {
      const tag = reader.uint32();
      const field = fields[tag >>> 3];
      if (field === undefined || (tag & 7) !== BYTES) {
        if (field?.entries === "packed") entries += 1;
        reader.skipType(tag & 7);
        continue;
      }
      const length = reader.uint32();
      const next = reader.pos + length;
      if (field.entries !== "packed") entries += field.entries;
      else for (const byte of message.subarray(reader.pos, next)) if (byte < 0x80) entries += 1;
      if (field.inner !== undefined && depth < NESTING_MAX) count(field.inner, next, depth + 1);
      reader.pos = next;
    }
  };
  try {
    count(lists, message.length, 0);
  } catch {
    // The message is malformed. The decoder stops at the same byte, and reports why.
  }
  return entries > max;
}

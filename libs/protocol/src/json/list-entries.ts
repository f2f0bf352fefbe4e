import { Reader } from "protobufjs/minimal";
import { BYTES, NESTING_MAX } from "../encoding/messages";

// An entry of a repeated field may take two bytes in an encoded request, but a hundred times as much memory
// once it is decoded. So the entries are counted before a request is decoded.

/**
 * The maximum total number of entries in all repeated fields of one request. A transaction within the default
 * of `--max-txn-ops` has far fewer.
 */
export const LIST_ENTRIES_MAX = 65_536;
/**
 * Some messages carry many requests: a batch of calls, or the commands of a watch stream. The limit on list
 * entries in such a message is this multiple of the limit for a single request.
 */
export const BATCH_ENTRIES_FACTOR = 4;

/**
 * Returns the maximum number of list entries in one request. The limit allows for a transaction with
 * `txnOpsMax` entries in each of its three lists (compare, success and failure).
 */
export function listEntriesMax(txnOpsMax: number): number {
  return Math.max(LIST_ENTRIES_MAX, 3 * txnOpsMax);
}

/** The fields of a message that are lists or contain lists, by their numbers. */
export interface ListFields {
  [field: number]: {
    /**
     * How many list entries each occurrence of the field counts as, or 0 if the field is not repeated.
     * "packed" means a packed repeated field, where each number counts as one entry.
     */
    readonly entries: number | "packed";
    /** The list fields of the nested message, if this field is a message that contains lists. */
    readonly inner?: ListFields;
  };
}

const REPEATED_FIELD = { entries: 1 };
const PACKED_FIELD = { entries: "packed" } as const;
/**
 * The list fields of a `TxnRequest`: 1 is `compare`, 2 is `success` and 3 is `failure`. Field 4 of an
 * operation is a nested transaction.
 */
const TXN_LIST_FIELDS: ListFields = { 1: REPEATED_FIELD };
TXN_LIST_FIELDS[2] = TXN_LIST_FIELDS[3] = {
  entries: 1,
  inner: { 4: { entries: 0, inner: TXN_LIST_FIELDS } },
};

/** The requests that have lists, by their full names. A test compares this table with the proto files. */
export const REQUEST_LISTS: Readonly<Record<string, ListFields>> = {
  "etcdserverpb.TxnRequest": TXN_LIST_FIELDS,
  "etcdserverpb.WatchRequest": { 1: { entries: 0, inner: { 5: PACKED_FIELD } } },
  "etcdserverpb.MemberAddRequest": { 1: REPEATED_FIELD },
  "etcdserverpb.MemberUpdateRequest": { 2: REPEATED_FIELD },
  "quorate.api.v1.RevisionTimesRequest": { 1: PACKED_FIELD },
};

/**
 * The list fields of a batch request. A call counts as 12 entries, because it takes much more memory than an
 * entry of a transaction.
 */
export const BATCH_LISTS: ListFields = {
  1: { entries: 12, inner: { 4: { entries: 0, inner: TXN_LIST_FIELDS } } },
};

/** The list fields of both WatchOpen and WatchControl. */
export const WATCH_COMMAND_LISTS: ListFields = {
  4: { entries: 1, inner: { 3: { entries: 0, inner: { 1: PACKED_FIELD } } } },
};

/**
 * True if the lists of an encoded message have more than `entriesMax` entries. A malformed message is counted
 * as far as it can be read.
 */
export function hasMoreEntries(message: Uint8Array, listFields: ListFields, entriesMax: number): boolean {
  // The densest case is a call in a batch, which counts as 12 entries and takes 2 bytes. So a message has at
  // most 6 entries per byte, and a short message needs no scan.
  if (message.length * 6 <= entriesMax) return false;
  const reader = Reader.create(message);
  let entryCount = 0;
  const countEntries = (fields: ListFields, end: number, depth: number): void => {
    while (reader.pos < end && entryCount <= entriesMax) {
      const tag = reader.uint32();
      const field = fields[tag >>> 3];
      if (field === undefined || (tag & 7) !== BYTES) {
        if (field?.entries === "packed") entryCount += 1;
        reader.skipType(tag & 7);
        continue;
      }
      const length = reader.uint32();
      const fieldEnd = reader.pos + length;
      if (field.entries !== "packed") entryCount += field.entries;
      else for (const byte of message.subarray(reader.pos, fieldEnd)) if (byte < 0x80) entryCount += 1;
      if (field.inner !== undefined && depth < NESTING_MAX) countEntries(field.inner, fieldEnd, depth + 1);
      reader.pos = fieldEnd;
    }
  };
  try {
    countEntries(listFields, message.length, 0);
  } catch {
    // The message is malformed. The decoder stops at the same byte, and reports why.
  }
  return entryCount > entriesMax;
}

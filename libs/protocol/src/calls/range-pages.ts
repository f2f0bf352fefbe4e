import { Reader, Writer } from "protobufjs/minimal";
import type { RangeRequest } from "@quorate/mvcc";
import { DecodeError } from "../encoding/errors";
import { saturatingNumber, type WireInt64 } from "../encoding/int64";
import { etcdserverpb, BYTES, tag, VARINT } from "../encoding/messages";

/**
 * The parts of an encoded `RangeResponse`, split so that a stream can forward the key-values without decoding
 * them.
 */
export interface RangePage {
  /** The encoded `kvs` fields, as a view into the response. */
  readonly kvs: Uint8Array;
  /** The number of key-values in `kvs`. */
  readonly keys: number;
  readonly more: boolean;
  readonly count: number;
  /** The store's revision at the time of the response. */
  readonly revision: number;
  /** The encoded header, as a view into the response. */
  readonly header: Uint8Array;
}

const HEADER_TAG = tag(1, BYTES);
const KVS_TAG = tag(2, BYTES);
const MORE_TAG = tag(3, VARINT);
const COUNT_TAG = tag(4, VARINT);

/**
 * Splits a `RangeResponse`. Works only for responses of Quorate's raft-nodes, which write the fields in the
 * order header, `kvs`, `more`, `count`.
 *
 * @throws {DecodeError} It isn't such a response.
 */
export function splitRangeResponse(response: Uint8Array): RangePage {
  try {
    return readRangeFields(response);
  } catch (cause) {
    throw new DecodeError("RangeResponse", undefined, { cause });
  }
}

function readRangeFields(response: Uint8Array): RangePage {
  const reader = Reader.create(response);
  let header = response.subarray(0, 0);
  let kvsStart = 0;
  let kvsEnd = 0;
  let keyCount = 0;
  let count = 0;
  let more = false;
  while (reader.pos < reader.len) {
    const fieldStart = reader.pos;
    const fieldTag = reader.uint32();
    if (fieldTag === KVS_TAG) {
      if (keyCount === 0) kvsStart = fieldStart;
      reader.skipType(BYTES);
      kvsEnd = reader.pos;
      keyCount += 1;
    } else if (fieldTag === HEADER_TAG) header = reader.bytes();
    else if (fieldTag === MORE_TAG) more = reader.bool();
    else if (fieldTag === COUNT_TAG) count = saturatingNumber(reader.int64() as WireInt64);
    else reader.skipType(fieldTag & 7);
  }
  return {
    kvs: response.subarray(kvsStart, kvsEnd),
    keys: keyCount,
    more,
    count,
    revision: saturatingNumber(etcdserverpb.ResponseHeader.decode(header).revision),
    header,
  };
}

/** The fields of a range response that are known only after the range's last page has been read. */
export interface RangeEnd {
  /** An encoded `ResponseHeader`. */
  readonly header: Uint8Array;
  readonly more: boolean;
  readonly count: number;
}

/**
 * Encodes the start of a `RangeStreamResponse`. The caller must append `kvsBytes` bytes of encoded `kvs`
 * fields.
 */
export function encodeChunkHead(kvsBytes: number, rangeEnd?: RangeEnd): Uint8Array {
  const fields = rangeEnd === undefined ? [] : [encodeRangeHead(rangeEnd.header), encodeRangeTail(rangeEnd)];
  const writer = Writer.create().uint32(tag(1, BYTES));
  writer.uint32(fields.reduce((bytes, { length }) => bytes + length, kvsBytes));
  for (const field of fields) writer.raw(field);
  return writer.finish();
}

/** Encodes the fields of a `RangeResponse` that precede its `kvs`: the header. */
export function encodeRangeHead(header: Uint8Array): Uint8Array {
  return Writer.create().uint32(HEADER_TAG).bytes(header).finish();
}

/** Encodes the fields of a `RangeResponse` that follow its `kvs`: `more` and `count`. */
export function encodeRangeTail({ more, count }: RangeEnd): Uint8Array {
  return etcdserverpb.RangeResponse.encode({ more, count }).finish();
}

/**
 * Reads the revision from the header of an encoded etcdserverpb response. Works only for responses of
 * Quorate's raft-nodes, which write the header first. Returns 0 if there is no header, as in responses that
 * aren't about keys.
 */
export function decodeHeaderRevision(response: Uint8Array): number {
  if (response[0] !== HEADER_TAG) return 0;
  const reader = Reader.create(response);
  reader.uint32();
  return saturatingNumber(etcdserverpb.ResponseHeader.decode(reader.bytes()).revision);
}

/**
 * The largest `limit` at which a range request counts as short. Reading that many keys takes less time than
 * the fixed overhead of a request.
 */
const SHORT_RANGE_KEYS_MAX = 100;

type RevisionFilterField = "minModRevision" | "maxModRevision" | "minCreateRevision" | "maxCreateRevision";
/** The fields of a range request that decide how many keys it may have to read. */
type RangeCostFields = Pick<RangeRequest, "rangeEnd" | "limit" | "countOnly"> &
  Partial<Pick<RangeRequest, "sortOrder" | "sortTarget" | RevisionFilterField>>;

/** True if the range may read so many keys that other calls should not wait for it. */
export function isLongRange(range: RangeCostFields): boolean {
  const { rangeEnd, limit, countOnly, sortOrder, sortTarget } = range;
  if (rangeEnd === undefined) return false;
  // A sorted or filtered range may read all its keys, whatever the limit.
  const isSorted = sortOrder === "descend" || (sortTarget ?? "key") !== "key";
  const revisionBounds = [
    range.minModRevision,
    range.maxModRevision,
    range.minCreateRevision,
    range.maxCreateRevision,
  ];
  const isFiltered = revisionBounds.some((bound) => bound !== undefined && bound !== 0);
  return countOnly || isSorted || isFiltered || limit <= 0 || limit > SHORT_RANGE_KEYS_MAX;
}

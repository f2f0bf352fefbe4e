import { assertNever, invariant } from "@quorate/base";
import {
  keyLengthOf,
  PackedKeyValue,
  valueLengthOf,
  type KeyValue,
  type RangeResponse,
  type ResponseOp,
  type StoredVersion,
  type UnreadRangeReader,
} from "@quorate/mvcc";
import { fieldSize, leaseSize, numberSize, PartWriter, repeatedSize } from "@quorate/protocol";

/**
 * The size of one part of a large response. With its envelope it stays below 512 KiB, so the transport
 * doesn't split it again.
 */
export const PART_BYTES = 448 * 1024;
/** The size limit of a response, because no gRPC client accepts a larger message. Measuring stops there. */
const TOTAL_BYTES_MAX = 2 ** 31;

/** The number of key-values to visit between two pauses: a fraction of a millisecond. */
const KEY_VALUES_PER_PAUSE = 4096;

/**
 * Yields the encoded fields of a response without its header. The total size comes first, then the parts of
 * {@link PART_BYTES}; the last one may be smaller. `undefined` means that the caller may pause here. A
 * response above {@link TOTAL_BYTES_MAX} has a size, but no parts.
 */
export type ResponseParts = Generator<number | Uint8Array | undefined, void>;

/** The field `count` of a RangeResponse, with the value 0. */
const ZERO_COUNT = Uint8Array.of(0x20, 0);

/** A field that a LeaseTimeToLiveResponse doesn't have. Clients skip it. */
const UNKNOWN_FIELD = Uint8Array.of(0x78, 0);

type KeyOp = Exclude<ResponseOp, { kind: "txn" }>;

/** The approximate size of an operation with its header, and of a key-value without its key and value. */
const OP_BYTES = 16;
const KEY_VALUE_BYTES = 24;

/**
 * True if the encoded response is larger than about `bytes`, or has unread key-values. Stops counting as soon
 * as the result is known.
 */
export function isLargeResponse(op: ResponseOp, bytes: number): boolean {
  return subtractSize(op, bytes) < 0;
}

/** Returns `bytes` minus the size of the response, or a negative number if the response is larger. */
function subtractSize(op: ResponseOp, bytes: number): number {
  let remaining = bytes;
  if (op.kind === "txn") {
    for (const inner of op.response.responses)
      if (remaining >= 0) remaining = subtractSize(inner, remaining - OP_BYTES);
    return remaining;
  }
  if (op.response.unread !== undefined) return -1;
  for (const { key, value } of kvsOf(op)) {
    remaining -= key.length + value.length + KEY_VALUE_BYTES;
    if (remaining < 0) break;
  }
  return remaining;
}

/** Estimates the bytes of the key-values that a response keeps in memory until it is sent. */
export function retainedResponseBytes(op: ResponseOp): number {
  if (op.kind === "txn")
    return op.response.responses.reduce((sum, inner) => sum + retainedResponseBytes(inner), 0);
  return kvsOf(op).reduce((sum, { key, value }) => sum + key.length + value.length + KEY_VALUE_BYTES, 0);
}

function kvsOf(op: KeyOp): readonly KeyValue[] {
  switch (op.kind) {
    case "range":
      return op.response.kvs;
    case "put":
      return op.response.prevKv === undefined ? [] : [op.response.prevKv];
    case "delete-range":
      return op.response.prevKvs;
    default:
      return assertNever(op);
  }
}

export function* responseParts(op: ResponseOp, ranges: UnreadRangeReader): ResponseParts {
  const response = new MeasuredResponse(ranges);
  const totalBytes = yield* response.measure(op);
  // A size of 0 means a lost response. A range is empty if its keys were deleted before the gateway asked for
  // it in parts.
  if (totalBytes === 0 && op.kind === "range")
    return yield* generateParts(ZERO_COUNT.length, (writer) => [writer.raw(ZERO_COUNT)]);
  yield* generateParts(totalBytes, (writer) => response.write(writer, op));
}

type KeyChunks = Iterable<readonly Uint8Array[]>;

/**
 * Encodes the `keys` of a LeaseTimeToLiveResponse in parts. Both arguments yield the same keys: the first is
 * read to measure them, the second to write them.
 */
export function* leaseKeyParts(measured: KeyChunks, written: KeyChunks): ResponseParts {
  let totalBytes = 0;
  for (const chunk of measured) {
    totalBytes += repeatedSize(chunk);
    yield undefined;
  }
  // A size of 0 means a lost response. The keys may have been deleted before the gateway asked for them in
  // parts.
  if (totalBytes === 0)
    return yield* generateParts(UNKNOWN_FIELD.length, (writer) => [writer.raw(UNKNOWN_FIELD)]);
  yield* generateParts(totalBytes, (writer) => writeLeaseKeys(writer, written));
}

function* writeLeaseKeys(writer: PartWriter, chunks: KeyChunks): Generator<void, void> {
  for (const chunk of chunks) {
    for (const key of chunk) writer.bytes(5, key);
    yield;
  }
}

/**
 * Yields the total size, and then the parts that `write` fills.
 *
 * @param write Yields whenever it has written a little.
 */
function* generateParts(totalBytes: number, write: (writer: PartWriter) => Iterable<void>): ResponseParts {
  yield totalBytes;
  if (totalBytes > TOTAL_BYTES_MAX) return;
  const writer = new PartWriter(Math.min(totalBytes, PART_BYTES));
  let leftBytes = totalBytes;
  for (const _ of write(writer)) {
    for (const part of writer.takeFull()) {
      leftBytes -= part.length;
      yield part;
    }
    yield undefined;
  }
  const last = writer.takeLast();
  invariant(last.length === leftBytes, "a response has the size that was measured", {
    totalBytes,
    leftBytes,
  });
  if (last.length > 0) yield last;
}

/** The field numbers of etcdserverpb.ResponseOp. */
const OP_FIELDS: Readonly<Record<ResponseOp["kind"], number>> = {
  range: 1,
  put: 2,
  "delete-range": 3,
  txn: 4,
};

type RangeTrailer = Pick<RangeResponse, "more" | "count">;

/**
 * Measures a response, and then writes it. Two passes are needed, because each length is written before its
 * content.
 */
class MeasuredResponse {
  /** The size of each response in a transaction, with its header. */
  readonly #sizes = new Map<ResponseOp, number>();
  /** The fields `more` and `count` of each range. */
  readonly #trailers = new Map<ResponseOp, RangeTrailer>();

  constructor(private readonly ranges: UnreadRangeReader) {}

  /** @returns The size of the response without its header. */
  *measure(op: ResponseOp): Generator<undefined, number> {
    if (op.kind !== "txn") return yield* this.#measureKeys(op);
    let total = op.response.succeeded ? 2 : 0;
    for (const inner of op.response.responses) {
      const size = fieldSize(numberSize(headerRevision(inner))) + (yield* this.measure(inner));
      this.#sizes.set(inner, size);
      total += fieldSize(fieldSize(size));
      if (total > TOTAL_BYTES_MAX) break;
    }
    return total;
  }

  *#measureKeys(op: KeyOp): Generator<undefined, number> {
    const { unread } = op.response;
    const chunks = unread === undefined ? splitIntoChunks(kvsOf(op), () => 0) : this.ranges.measure(unread);
    let size = 0;
    let next = chunks.next();
    for (; next.done !== true; next = chunks.next()) {
      for (const version of next.value) size += fieldSize(keyValueSize(version));
      if (size > TOTAL_BYTES_MAX) return size;
      yield undefined;
    }
    if (op.kind !== "range") return size + (op.kind === "put" ? 0 : numberSize(op.response.deleted));
    const trailer = next.value ?? op.response;
    this.#trailers.set(op, trailer);
    return size + (trailer.more ? 2 : 0) + numberSize(trailer.count);
  }

  *write(writer: PartWriter, op: ResponseOp): Generator<void, void> {
    if (op.kind !== "txn") return yield* this.#writeKeys(writer, op);
    writer.number(2, op.response.succeeded ? 1 : 0);
    for (const inner of op.response.responses) {
      const size = this.#sizes.get(inner)!;
      writer.begin(3, fieldSize(size));
      writer.begin(OP_FIELDS[inner.kind], size);
      writer.begin(1, numberSize(headerRevision(inner)));
      writer.number(3, headerRevision(inner));
      yield* this.write(writer, inner);
    }
    yield;
  }

  *#writeKeys(writer: PartWriter, op: KeyOp): Generator<void, void> {
    const { unread } = op.response;
    if (op.kind === "delete-range") writer.number(2, op.response.deleted);
    for (const chunk of unread === undefined
      ? splitIntoChunks(kvsOf(op), keyValueSize)
      : this.ranges.read(unread)) {
      for (const kv of chunk) writeKeyValue(writer, op.kind === "delete-range" ? 3 : 2, kv);
      yield;
    }
    const { more = false, count = 0 } = this.#trailers.get(op) ?? {};
    writer.number(3, more ? 1 : 0);
    writer.number(4, count);
    yield;
  }
}

/**
 * The revision in the header of a response inside a transaction. The header of a nested transaction has none.
 */
function headerRevision(op: ResponseOp): number {
  return op.kind === "txn" ? 0 : op.response.revision;
}

/** Divides a list so that each chunk fills at most about one part. */
function* splitIntoChunks<Item>(
  items: readonly Item[],
  sizeOf: (item: Item) => number,
): Generator<readonly Item[], undefined> {
  for (let from = 0, to = 0; from < items.length; from = to) {
    for (let bytes = 0; to < items.length && to - from < KEY_VALUES_PER_PAUSE && bytes < PART_BYTES; to += 1)
      bytes += sizeOf(items[to]!);
    yield items.slice(from, to);
  }
}

export function writeKeyValue(writer: PartWriter, field: number, kv: KeyValue): void {
  const isPacked = kv instanceof PackedKeyValue;
  writer.begin(field, keyValueSize(kv));
  if (isPacked) writer.bytesSlice(1, kv.memory, kv.keyStart, kv.keyLength);
  else if (kv.key.length > 0) writer.bytes(1, kv.key);
  writer.number(2, kv.createRevision);
  writer.number(3, kv.modRevision);
  writer.number(4, kv.version);
  if (isPacked) writer.bytesSlice(5, kv.memory, kv.valueStart, kv.valueLength);
  else if (kv.value.length > 0) writer.bytes(5, kv.value);
  writer.lease(6, kv.lease);
}

/** The size of the fields that {@link writeRange} writes. */
export function rangeSize({ kvs, more, count }: RangeResponse): number {
  let size = (more ? 2 : 0) + numberSize(count);
  for (const kv of kvs) size += fieldSize(keyValueSize(kv));
  return size;
}

/** Writes a RangeResponse without its header. */
export function writeRange(writer: PartWriter, { kvs, more, count }: RangeResponse): void {
  for (const kv of kvs) writeKeyValue(writer, 2, kv);
  writer.number(3, more ? 1 : 0);
  writer.number(4, count);
}

export function keyValueSize(kv: StoredVersion): number {
  const keyLength = keyLengthOf(kv);
  const valueLength = valueLengthOf(kv);
  return (
    (keyLength > 0 ? fieldSize(keyLength) : 0) +
    numberSize(kv.createRevision) +
    numberSize(kv.modRevision) +
    numberSize(kv.version) +
    (valueLength > 0 ? fieldSize(valueLength) : 0) +
    leaseSize(kv.lease)
  );
}

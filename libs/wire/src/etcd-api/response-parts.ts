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
 * The size of one part of a large response. Together with its enclosing message, a part stays below 512 KiB,
 * so the transport doesn't fragment it further.
 */
export const PART_BYTES = 448 * 1024;
/**
 * The maximum size of a response, because no gRPC client accepts a larger message. The code that computes a
 * response's size gives up once this limit is exceeded.
 */
const TOTAL_BYTES_MAX = 2 ** 31;

/**
 * The number of key-values that are encoded without a pause. After that, the encoder yields so that other
 * work can run. Encoding this many takes a fraction of a millisecond.
 */
const KEY_VALUES_PER_PAUSE = 4096;

/**
 * A generator of a large encoded response, without the response header. It first yields the total size, then
 * parts of {@link PART_BYTES} each; the last part may be smaller. In between it yields `undefined` wherever
 * the caller may pause. For a response above {@link TOTAL_BYTES_MAX}, it yields only the size.
 */
export type ResponseParts = Generator<number | Uint8Array | undefined, void>;

/** The field `count` of a RangeResponse, with the value 0. */
const ENCODED_ZERO_COUNT_FIELD = Uint8Array.of(0x20, 0);

/**
 * An encoded protobuf field (number 15, value 0) that is unknown in a LeaseTimeToLiveResponse, so clients
 * skip it. It pads a response that would otherwise be empty.
 */
const ENCODED_PADDING_FIELD = Uint8Array.of(0x78, 0);

type NonTxnResponseOp = Exclude<ResponseOp, { kind: "txn" }>;

/**
 * The approximate size that the encoding adds to each operation of a transaction, including the operation's
 * response header.
 */
const OP_OVERHEAD_BYTES = 16;
/** The approximate size of an encoded key-value, not counting its key and its value. */
const KEY_VALUE_OVERHEAD_BYTES = 24;

/**
 * True if the encoded response would be larger than about `limitBytes`, or if its key-values have not been
 * read from the store yet. Stops counting as soon as the result is known.
 */
export function isLargeResponse(op: ResponseOp, limitBytes: number): boolean {
  return bytesLeftAfterResponse(op, limitBytes) < 0;
}

/** Returns `budgetBytes` minus the size of the response, or a negative number if the response is larger. */
function bytesLeftAfterResponse(op: ResponseOp, budgetBytes: number): number {
  let remainingBytes = budgetBytes;
  if (op.kind === "txn") {
    for (const nestedOp of op.response.responses)
      if (remainingBytes >= 0)
        remainingBytes = bytesLeftAfterResponse(nestedOp, remainingBytes - OP_OVERHEAD_BYTES);
    return remainingBytes;
  }
  if (op.response.unread !== undefined) return -1;
  for (const { key, value } of getKeyValues(op)) {
    remainingBytes -= key.length + value.length + KEY_VALUE_OVERHEAD_BYTES;
    if (remainingBytes < 0) break;
  }
  return remainingBytes;
}

/** Estimates the bytes of the key-values that a response keeps in memory until it is sent. */
export function retainedResponseBytes(op: ResponseOp): number {
  if (op.kind === "txn")
    return op.response.responses.reduce((sum, nestedOp) => sum + retainedResponseBytes(nestedOp), 0);
  return getKeyValues(op).reduce(
    (sum, { key, value }) => sum + key.length + value.length + KEY_VALUE_OVERHEAD_BYTES,
    0,
  );
}

function getKeyValues(op: NonTxnResponseOp): readonly KeyValue[] {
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

/**
 * Encodes a large response in parts. `rangeReader` reads the key-values that the response doesn't hold in
 * memory.
 */
export function* responseParts(op: ResponseOp, rangeReader: UnreadRangeReader): ResponseParts {
  const response = new MeasuredResponse(rangeReader);
  const totalBytes = yield* response.measure(op);
  // A total size of 0 must not be sent, because it tells the gateway that the member has lost the response.
  // But a range can be empty, if its keys were deleted before the gateway requested the parts. So the field
  // `count` is encoded although it is 0, which makes the size positive.
  if (totalBytes === 0 && op.kind === "range")
    return yield* generateParts(ENCODED_ZERO_COUNT_FIELD.length, (writer) => [
      writer.raw(ENCODED_ZERO_COUNT_FIELD),
    ]);
  yield* generateParts(totalBytes, (writer) => response.write(writer, op));
}

type KeyChunks = Iterable<readonly Uint8Array[]>;

/**
 * Encodes the `keys` of a LeaseTimeToLiveResponse in parts. Both arguments yield the same keys: the first is
 * read to measure them, the second to write them.
 */
export function* leaseKeyParts(keysToMeasure: KeyChunks, keysToWrite: KeyChunks): ResponseParts {
  let totalBytes = 0;
  for (const chunk of keysToMeasure) {
    totalBytes += repeatedSize(chunk);
    yield undefined;
  }
  // To the gateway, a total size of 0 means that the member has lost the response. But the lease's keys may
  // have been deleted before the gateway requested them in parts. So a padding field is sent instead of
  // nothing.
  if (totalBytes === 0)
    return yield* generateParts(ENCODED_PADDING_FIELD.length, (writer) => [
      writer.raw(ENCODED_PADDING_FIELD),
    ]);
  yield* generateParts(totalBytes, (writer) => writeLeaseKeys(writer, keysToWrite));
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
 * @param write Writes the response, and yields after each small step.
 */
function* generateParts(totalBytes: number, write: (writer: PartWriter) => Iterable<void>): ResponseParts {
  yield totalBytes;
  if (totalBytes > TOTAL_BYTES_MAX) return;
  const writer = new PartWriter(Math.min(totalBytes, PART_BYTES));
  let remainingBytes = totalBytes;
  for (const _ of write(writer)) {
    for (const part of writer.takeFull()) {
      remainingBytes -= part.length;
      yield part;
    }
    yield undefined;
  }
  const lastPart = writer.takeLast();
  invariant(lastPart.length === remainingBytes, "a response has the size that was measured", {
    totalBytes,
    leftBytes: remainingBytes,
  });
  if (lastPart.length > 0) yield lastPart;
}

/** The field numbers of etcdserverpb.ResponseOp. */
const RESPONSE_OP_FIELD_NUMBERS: Readonly<Record<ResponseOp["kind"], number>> = {
  range: 1,
  put: 2,
  "delete-range": 3,
  txn: 4,
};

/** The fields of a range response that follow its key-values. */
type RangeTrailer = Pick<RangeResponse, "more" | "count">;

/**
 * Encodes a response in two passes: first measures it, then writes it. Two passes are needed, because
 * protobuf puts the length of each nested message before the content.
 */
class MeasuredResponse {
  /** The size of each response in a transaction, with its header. */
  readonly #nestedResponseSizes = new Map<ResponseOp, number>();
  /** The fields `more` and `count` of each range. */
  readonly #rangeTrailers = new Map<ResponseOp, RangeTrailer>();

  constructor(private readonly ranges: UnreadRangeReader) {}

  /** @returns The size of the response without its header. */
  *measure(op: ResponseOp): Generator<undefined, number> {
    if (op.kind !== "txn") return yield* this.#measureNonTxnResponse(op);
    let totalBytes = op.response.succeeded ? 2 : 0;
    for (const nestedOp of op.response.responses) {
      const size = fieldSize(numberSize(headerRevision(nestedOp))) + (yield* this.measure(nestedOp));
      this.#nestedResponseSizes.set(nestedOp, size);
      totalBytes += fieldSize(fieldSize(size));
      if (totalBytes > TOTAL_BYTES_MAX) break;
    }
    return totalBytes;
  }

  *#measureNonTxnResponse(op: NonTxnResponseOp): Generator<undefined, number> {
    const { unread } = op.response;
    const chunks =
      unread === undefined ? splitIntoChunks(getKeyValues(op), () => 0) : this.ranges.measure(unread);
    let size = 0;
    let nextChunk = chunks.next();
    for (; nextChunk.done !== true; nextChunk = chunks.next()) {
      for (const keyValue of nextChunk.value) size += fieldSize(keyValueSize(keyValue));
      if (size > TOTAL_BYTES_MAX) return size;
      yield undefined;
    }
    if (op.kind !== "range") return size + (op.kind === "put" ? 0 : numberSize(op.response.deleted));
    const trailer = nextChunk.value ?? op.response;
    this.#rangeTrailers.set(op, trailer);
    return size + (trailer.more ? 2 : 0) + numberSize(trailer.count);
  }

  *write(writer: PartWriter, op: ResponseOp): Generator<void, void> {
    if (op.kind !== "txn") return yield* this.#writeNonTxnResponse(writer, op);
    writer.number(2, op.response.succeeded ? 1 : 0);
    for (const nestedOp of op.response.responses) {
      const size = this.#nestedResponseSizes.get(nestedOp)!;
      writer.begin(3, fieldSize(size));
      writer.begin(RESPONSE_OP_FIELD_NUMBERS[nestedOp.kind], size);
      writer.begin(1, numberSize(headerRevision(nestedOp)));
      writer.number(3, headerRevision(nestedOp));
      yield* this.write(writer, nestedOp);
    }
    yield;
  }

  *#writeNonTxnResponse(writer: PartWriter, op: NonTxnResponseOp): Generator<void, void> {
    const { unread } = op.response;
    if (op.kind === "delete-range") writer.number(2, op.response.deleted);
    for (const chunk of unread === undefined
      ? splitIntoChunks(getKeyValues(op), keyValueSize)
      : this.ranges.read(unread)) {
      for (const kv of chunk) writeKeyValue(writer, op.kind === "delete-range" ? 3 : 2, kv);
      yield;
    }
    const { more = false, count = 0 } = this.#rangeTrailers.get(op) ?? {};
    writer.number(3, more ? 1 : 0);
    writer.number(4, count);
    yield;
  }
}

/**
 * Returns the revision for the header of a response inside a transaction. Returns 0 for a nested transaction,
 * whose header is empty.
 */
function headerRevision(op: ResponseOp): number {
  return op.kind === "txn" ? 0 : op.response.revision;
}

/** Splits a list into chunks, each of which fills at most about one response part (`PART_BYTES`). */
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
  /** A packed key-value has its key and value at offsets in one buffer, instead of in arrays of their own. */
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

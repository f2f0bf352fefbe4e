import { assertNever } from "@quorate/base";
import type { DeleteRangeResponse, KeyValue, RangeResponse, ResponseOp, TxnResponse } from "@quorate/mvcc";
import { fieldSize, leaseSize, numberSize, PartWriter } from "./part-writer";

/**
 * The size of one part of a large response. With its envelope it stays below 512 KiB, so the transport doesn't split
 * it again.
 */
export const PART_BYTES = 448 * 1024;

/** The number of key-values to visit, or of bytes to write, between two pauses: a fraction of a millisecond. */
const PAUSE_AFTER = 4096;

/**
 * The encoded fields of a response without its header, in parts of {@link PART_BYTES}; the last one may be smaller.
 * `undefined` means that the caller may pause here. Creating one part takes well below a millisecond, but a response
 * can have thousands.
 */
export type ResponseParts = Generator<Uint8Array | undefined, void>;

/** True if the encoded response is larger than about `bytes`. Stops counting as soon as the result is known. */
export function isLargeTxn(response: TxnResponse, bytes: number): boolean {
  return bytesLeftByTxn(response, bytes) < 0;
}

/** Like {@link isLargeTxn}, for a deletion. */
export function isLargeDeletion(response: DeleteRangeResponse, bytes: number): boolean {
  return bytesLeftBy(response.prevKvs, bytes) < 0;
}

export function* txnParts(response: TxnResponse): ResponseParts {
  const sizes = new Map<object, number>();
  yield* measureTxn(response, sizes);
  const writer = new PartWriter(PART_BYTES);
  yield* writeTxn(writer, response, sizes);
  yield* lastOf(writer);
}

export function* deletionParts(response: DeleteRangeResponse): ResponseParts {
  const writer = new PartWriter(PART_BYTES);
  yield* writeDeletion(writer, response);
  yield* lastOf(writer);
}

/** The `keys` of a LeaseTimeToLiveResponse. */
export function* leaseKeyParts(keys: Iterable<Uint8Array>): ResponseParts {
  const writer = new PartWriter(PART_BYTES);
  let written = 0;
  for (const key of keys) {
    writer.bytes(5, key);
    yield* writer.takeFull();
    written += 1;
    if (written % PAUSE_AFTER === 0) yield undefined;
  }
  yield* lastOf(writer);
}

function* lastOf(writer: PartWriter): ResponseParts {
  yield* writer.takeFull();
  const last = writer.takeLast();
  if (last.length > 0) yield last;
}

/** Returns `bytes` minus the size of the response, or a negative number if the response is larger. */
function bytesLeftByTxn({ responses }: TxnResponse, bytes: number): number {
  let left = bytes;
  for (const op of responses) {
    left -= OP_BYTES;
    if (op.kind === "txn") left = bytesLeftByTxn(op.response, left);
    else left = bytesLeftBy(kvsOf(op), left);
    if (left < 0) break;
  }
  return left;
}

/** The approximate size of an operation with its header, and of a key-value without its key and value. */
const OP_BYTES = 16;
const KEY_VALUE_BYTES = 24;

function bytesLeftBy(kvs: readonly KeyValue[], bytes: number): number {
  let left = bytes;
  for (const { key, value } of kvs) {
    left -= key.length + value.length + KEY_VALUE_BYTES;
    if (left < 0) break;
  }
  return left;
}

function kvsOf(op: Exclude<ResponseOp, { kind: "txn" }>): readonly KeyValue[] {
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
 * Computes the length of each operation's response and of the ResponseOp around it, because lengths are written before
 * the content.
 */
function* measureTxn(txn: TxnResponse, sizes: Map<object, number>): Generator<undefined, number> {
  let total = txn.succeeded ? 2 : 0;
  for (const op of txn.responses) {
    const size = yield* measureOp(op, sizes);
    sizes.set(op, size);
    total += fieldSize(fieldSize(size));
  }
  return total;
}

/** The revision in the header of a response inside a transaction. The header of a nested transaction has none. */
function revisionOf(op: ResponseOp): number {
  return op.kind === "txn" ? 0 : op.response.revision;
}

function* measureOp(op: ResponseOp, sizes: Map<object, number>): Generator<undefined, number> {
  let size = fieldSize(numberSize(revisionOf(op)));
  if (op.kind === "txn") return size + (yield* measureTxn(op.response, sizes));
  if (op.kind === "range") size += (op.response.more ? 2 : 0) + numberSize(op.response.count);
  else if (op.kind === "delete-range") size += numberSize(op.response.deleted);
  let measured = 0;
  for (const kv of kvsOf(op)) {
    size += fieldSize(keyValueSize(kv));
    measured += 1;
    if (measured % PAUSE_AFTER === 0) yield undefined;
  }
  return size;
}

function* writeTxn(writer: PartWriter, txn: TxnResponse, sizes: Map<object, number>): ResponseParts {
  writer.number(2, txn.succeeded ? 1 : 0);
  for (const op of txn.responses) {
    const size = sizes.get(op)!;
    writer.begin(3, fieldSize(size));
    writer.begin(OP_FIELDS[op.kind], size);
    writer.begin(1, numberSize(revisionOf(op)));
    writer.number(3, revisionOf(op));
    yield* writeOp(writer, op, sizes);
  }
}

/** The field numbers of etcdserverpb.ResponseOp. */
const OP_FIELDS: Readonly<Record<ResponseOp["kind"], number>> = {
  range: 1,
  put: 2,
  "delete-range": 3,
  txn: 4,
};

function* writeOp(writer: PartWriter, op: ResponseOp, sizes: Map<object, number>): ResponseParts {
  switch (op.kind) {
    case "range":
      yield* writeKeyValues(writer, 2, op.response.kvs);
      writer.number(3, op.response.more ? 1 : 0);
      writer.number(4, op.response.count);
      return;
    case "put":
      return yield* writeKeyValues(writer, 2, kvsOf(op));
    case "delete-range":
      return yield* writeDeletion(writer, op.response);
    case "txn":
      return yield* writeTxn(writer, op.response, sizes);
    default:
      return assertNever(op);
  }
}

function* writeDeletion(writer: PartWriter, response: DeleteRangeResponse): ResponseParts {
  writer.number(2, response.deleted);
  yield* writeKeyValues(writer, 3, response.prevKvs);
}

function* writeKeyValues(writer: PartWriter, field: number, kvs: readonly KeyValue[]): ResponseParts {
  for (const [at, kv] of kvs.entries()) {
    writeKeyValue(writer, field, kv);
    yield* writer.takeFull();
    if (at % PAUSE_AFTER === PAUSE_AFTER - 1) yield undefined;
  }
}

export function writeKeyValue(writer: PartWriter, field: number, kv: KeyValue): void {
  writer.begin(field, keyValueSize(kv));
  if (kv.key.length > 0) writer.bytes(1, kv.key);
  writer.number(2, kv.createRevision);
  writer.number(3, kv.modRevision);
  writer.number(4, kv.version);
  if (kv.value.length > 0) writer.bytes(5, kv.value);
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

export function keyValueSize({ key, value, createRevision, modRevision, version, lease }: KeyValue): number {
  return (
    (key.length > 0 ? fieldSize(key.length) : 0) +
    numberSize(createRevision) +
    numberSize(modRevision) +
    numberSize(version) +
    (value.length > 0 ? fieldSize(value.length) : 0) +
    leaseSize(lease)
  );
}

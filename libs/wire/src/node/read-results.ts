import type { RangeResponse } from "@quorate/mvcc";
import { fieldSize, PartWriter } from "@quorate/protocol";
import { encodeResult, type Result } from "./node-requests";
import { rangeSize, writeRange } from "../etcd-api/response-parts";

/** The response to a range, which isn't encoded yet. */
export class RangeResult {
  /** The size of the encoded RangeResponse. */
  readonly bytes: number;

  /**
   * @param header An encoded RangeResponse that has only its header.
   * @param next See `Result`.
   */
  constructor(
    readonly header: Uint8Array,
    readonly range: RangeResponse,
    readonly next: Uint8Array | undefined,
  ) {
    this.bytes = header.length + rangeSize(range);
  }
}

/** The fields of quorate.internal.v1.Result and of its message Partial. */
const OK = 1;
const PARTIAL = 3;
const PARTIAL_RESPONSE = 1;
const PARTIAL_NEXT = 2;

/**
 * Encodes a ReadResponse with these results. A large response spends most of its time in copies, and here
 * each value is copied only once: all sizes are known before the first byte is written.
 *
 * @param allocate Returns memory of the given size.
 */
export function encodeReadResults(
  results: readonly (Result | RangeResult)[],
  allocate?: (bytes: number) => Uint8Array,
): Uint8Array {
  const elements = results.map(toElement);
  let size = 0;
  for (const element of elements) size += fieldSize(sizeOf(element));
  const writer = new PartWriter(fieldSize(size), allocate);
  writer.begin(1, size);
  for (const element of elements) {
    writer.begin(1, sizeOf(element));
    writeElement(writer, element);
  }
  return writer.takeOnlyPart();
}

/** A result that is encoded already, or a whole response, or a range. */
type ResultElement = Uint8Array | Extract<Result, { ok: true }> | RangeResult;

function toElement(result: Result | RangeResult): ResultElement {
  if (result instanceof RangeResult) return result;
  const isPlain =
    result.ok && result.next === undefined && result.large === undefined && result.cost === undefined;
  return isPlain ? result : encodeResult(result);
}

function sizeOf(element: ResultElement): number {
  if (element instanceof RangeResult)
    return fieldSize(element.next === undefined ? element.bytes : partialSize(element));
  return "ok" in element ? fieldSize(element.bytes.length) : element.length;
}

function partialSize({ bytes, next }: RangeResult): number {
  return fieldSize(bytes) + fieldSize(next!.length);
}

function writeElement(writer: PartWriter, element: ResultElement): void {
  if (!(element instanceof RangeResult))
    return "ok" in element ? writer.bytes(OK, element.bytes) : writer.raw(element);
  const { header, range, next, bytes } = element;
  if (next !== undefined) writer.begin(PARTIAL, partialSize(element));
  writer.begin(next === undefined ? OK : PARTIAL_RESPONSE, bytes);
  writer.raw(header);
  writeRange(writer, range);
  if (next !== undefined) writer.bytes(PARTIAL_NEXT, next);
}

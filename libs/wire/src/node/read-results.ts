import type { RangeResponse } from "@quorate/mvcc";
import { fieldSize, PartWriter } from "@quorate/protocol";
import { encodeResult, type Result } from "./node-requests";
import { rangeSize, writeRange } from "../etcd-api/response-parts";

/** The result of a range read that is not encoded yet. */
export class RangeResult {
  /** The size of the encoded RangeResponse. */
  readonly bytes: number;

  /**
   * @param header An encoded RangeResponse that has only its header.
   * @param next The key at which the rest of the range starts, if the result covers only the beginning of the
   *   range.
   */
  constructor(
    readonly header: Uint8Array,
    readonly range: RangeResponse,
    readonly next: Uint8Array | undefined,
  ) {
    this.bytes = header.length + rangeSize(range);
  }
}

/**
 * The protobuf field numbers of `ok` and `partial` in the message `Result`, and of `response` and `next` in
 * the message `Partial`. A partial result covers only the beginning of a range.
 */
const OK_FIELD = 1;
const PARTIAL_FIELD = 3;
const PARTIAL_RESPONSE_FIELD = 1;
const PARTIAL_NEXT_FIELD = 2;

/**
 * Encodes a ReadResponse with these results. Copying dominates the cost of a large response. So all sizes are
 * computed first, and each value is copied only once.
 *
 * @param allocate Returns memory of the given size.
 */
export function encodeReadResults(
  results: readonly (Result | RangeResult)[],
  allocate?: (bytes: number) => Uint8Array,
): Uint8Array {
  const elements = results.map(toResultElement);
  let resultsSize = 0;
  for (const element of elements) resultsSize += fieldSize(encodedElementSize(element));
  const writer = new PartWriter(fieldSize(resultsSize), allocate);
  writer.begin(1, resultsSize);
  for (const element of elements) {
    writer.begin(1, encodedElementSize(element));
    writeElement(writer, element);
  }
  return writer.takeOnlyPart();
}

/**
 * One result, ready to be written: an already encoded Result message, a plain successful response, or a range
 * that is not encoded yet.
 */
type ResultElement = Uint8Array | Extract<Result, { ok: true }> | RangeResult;

function toResultElement(result: Result | RangeResult): ResultElement {
  if (result instanceof RangeResult) return result;
  const isPlainSuccess =
    result.ok && result.next === undefined && result.large === undefined && result.cost === undefined;
  return isPlainSuccess ? result : encodeResult(result);
}

function encodedElementSize(element: ResultElement): number {
  if (element instanceof RangeResult)
    return fieldSize(element.next === undefined ? element.bytes : partialMessageSize(element));
  return "ok" in element ? fieldSize(element.bytes.length) : element.length;
}

function partialMessageSize({ bytes, next }: RangeResult): number {
  return fieldSize(bytes) + fieldSize(next!.length);
}

function writeElement(writer: PartWriter, element: ResultElement): void {
  if (!(element instanceof RangeResult))
    return "ok" in element ? writer.bytes(OK_FIELD, element.bytes) : writer.raw(element);
  const { header, range, next, bytes } = element;
  if (next !== undefined) writer.begin(PARTIAL_FIELD, partialMessageSize(element));
  writer.begin(next === undefined ? OK_FIELD : PARTIAL_RESPONSE_FIELD, bytes);
  writer.raw(header);
  writeRange(writer, range);
  if (next !== undefined) writer.bytes(PARTIAL_NEXT_FIELD, next);
}

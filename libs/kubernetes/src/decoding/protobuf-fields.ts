/**
 * Splits protobuf messages into their fields. The library protobufjs isn't used for this, because it would
 * make up a fifth of the web UI's bundle.
 */
import { integerJson } from "../json/json";

export const WIRE_TYPE = { varint: 0, fixed64: 1, lengthDelimited: 2, fixed32: 5 } as const;

export interface ProtobufField {
  readonly number: number;
  readonly wireType: number;
  /** Where the field's tag begins in its message. */
  readonly start: number;
  /** The offset in the message just after the field. */
  readonly end: number;
  /** The field without its tag and length. It shares the message's memory. */
  readonly bytes: Uint8Array;
}

const VARINT_BYTES_MAX = 10;
/**
 * The maximum length in bytes of a varint that always fits into a `number`. Seven bytes carry 49 bits, and a
 * `number` holds 53 bits exactly.
 */
const SHORT_VARINT_BYTES_MAX = 7;
const FIELD_NUMBER_MAX = 2 ** 29 - 1;

/** Returns the fields in their encoded order, or `undefined` if the bytes aren't a valid protobuf message. */
export function protobufFields(message: Uint8Array): ProtobufField[] | undefined {
  const fields: ProtobufField[] = [];
  for (let start = 0; start < message.length;) {
    let valueStart = varintEnd(message, start);
    const tag = readVarintAsNumber(message, start, valueStart);
    const fieldNumber = Math.floor(tag / 8);
    const wireType = tag % 8;
    let end = Infinity;
    if (wireType === WIRE_TYPE.varint) end = varintEnd(message, valueStart);
    else if (wireType === WIRE_TYPE.fixed64) end = valueStart + 8;
    else if (wireType === WIRE_TYPE.fixed32) end = valueStart + 4;
    else if (wireType === WIRE_TYPE.lengthDelimited) {
      const lengthStart = valueStart;
      valueStart = varintEnd(message, lengthStart);
      end = valueStart + readVarintAsNumber(message, lengthStart, valueStart);
    }
    if (end > message.length || fieldNumber < 1 || fieldNumber > FIELD_NUMBER_MAX) return undefined;
    fields.push({ number: fieldNumber, wireType, start, end, bytes: message.subarray(valueStart, end) });
    start = end;
  }
  return fields;
}

/** Reads the bytes of a varint as a signed integer of 64 bits. */
export function varintValue(bytes: Uint8Array): number | bigint {
  if (bytes.length <= SHORT_VARINT_BYTES_MAX) return readVarintAsNumber(bytes, 0, bytes.length);
  return integerJson(
    BigInt.asIntN(
      64,
      bytes.reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 0x7f), 0n),
    ),
  );
}

/** Returns the position after a varint, or infinity if it is cut off or too long. */
function varintEnd(bytes: Uint8Array, start: number): number {
  const limit = Math.min(bytes.length, start + VARINT_BYTES_MAX);
  for (let offset = start; offset < limit; offset += 1) if (bytes[offset]! < 0x80) return offset + 1;
  return Infinity;
}

function readVarintAsNumber(bytes: Uint8Array, start: number, end: number): number {
  if (end === Infinity) return Infinity;
  let value = 0;
  for (let offset = end - 1; offset >= start; offset -= 1) value = value * 0x80 + (bytes[offset]! & 0x7f);
  return value;
}

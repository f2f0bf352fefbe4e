/** Splits protobuf messages. The reader of protobufjs would bring its whole runtime, a fifth of the web UI's size. */
import { integerJson } from "../json/json";

export const WIRE_TYPE = { varint: 0, fixed64: 1, lengthDelimited: 2, fixed32: 5 } as const;

export interface ProtobufField {
  readonly number: number;
  readonly wireType: number;
  /** Where the field's tag begins in its message. */
  readonly start: number;
  readonly end: number;
  /** The field without its tag and length. It shares the message's memory. */
  readonly bytes: Uint8Array;
}

const VARINT_BYTES_MAX = 10;
/** Up to this length, a varint fits into a `number`. */
const SHORT_VARINT_BYTES_MAX = 7;
const FIELD_NUMBER_MAX = 2 ** 29 - 1;

/** Returns the fields in their order, or `undefined` if the bytes are no message. */
export function protobufFields(message: Uint8Array): ProtobufField[] | undefined {
  const fields: ProtobufField[] = [];
  for (let start = 0; start < message.length;) {
    let from = varintEnd(message, start);
    const tag = smallVarint(message, start, from);
    const number = Math.floor(tag / 8);
    const wireType = tag % 8;
    let end = Infinity;
    if (wireType === WIRE_TYPE.varint) end = varintEnd(message, from);
    else if (wireType === WIRE_TYPE.fixed64) end = from + 8;
    else if (wireType === WIRE_TYPE.fixed32) end = from + 4;
    else if (wireType === WIRE_TYPE.lengthDelimited) {
      const lengthStart = from;
      from = varintEnd(message, lengthStart);
      end = from + smallVarint(message, lengthStart, from);
    }
    if (end > message.length || number < 1 || number > FIELD_NUMBER_MAX) return undefined;
    fields.push({ number, wireType, start, end, bytes: message.subarray(from, end) });
    start = end;
  }
  return fields;
}

/** Reads the bytes of a varint as a signed integer of 64 bits. */
export function varintValue(bytes: Uint8Array): number | bigint {
  if (bytes.length <= SHORT_VARINT_BYTES_MAX) return smallVarint(bytes, 0, bytes.length);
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
  for (let at = start; at < limit; at += 1) if (bytes[at]! < 0x80) return at + 1;
  return Infinity;
}

function smallVarint(bytes: Uint8Array, start: number, end: number): number {
  if (end === Infinity) return Infinity;
  let value = 0;
  for (let at = end - 1; at >= start; at -= 1) value = value * 0x80 + (bytes[at]! & 0x7f);
  return value;
}

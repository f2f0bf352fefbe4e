import { isUtf8 } from "node:buffer";
import { Enum, type Field, type Message, type Type } from "protobufjs/light";
import { isOneofMember, type JsonValue } from "./json-schema";
import type Long from "long";
import { signedId, unsignedId } from "../encoding/int64";

export interface JsonOutputOptions {
  /**
   * If true, bytes fields become plain text, or an object such as `{"base64":"AAE="}` if they aren't UTF-8.
   * Otherwise they become base64, as in etcd.
   */
  readonly text?: boolean;
}

/** Converts a message, decoded with protobufjs's reflection API, to JSON. */
export function decodedMessageToJson(
  type: Type,
  message: Message,
  options: JsonOutputOptions = {},
): { [name: string]: JsonValue } {
  const json: { [name: string]: JsonValue } = {};
  const values = message as unknown as Record<string, unknown>;
  for (const field of type.fieldsArray) {
    if (!Object.hasOwn(message, field.name)) continue; // missing, or omitted because it is zero
    const value = values[field.name];
    if (field.repeated) {
      const items = value as unknown[];
      if (items.length > 0) json[field.name] = items.map((item) => valueToJson(field, item, options));
    } else if (isOneofMember(field) || !isEmptyBytes(value)) {
      json[field.name] = valueToJson(field, value, options);
    }
  }
  return json;
}

function valueToJson(field: Field, value: unknown, options: JsonOutputOptions): JsonValue {
  if (field.resolvedType instanceof Enum) {
    return field.resolvedType.valuesById[value as number] ?? (value as number);
  }
  if (field.resolvedType !== null) return decodedMessageToJson(field.resolvedType, value as Message, options);
  if (value instanceof Uint8Array) {
    const bytes = Buffer.isBuffer(value) ? value : Buffer.from(value.buffer, value.byteOffset, value.length);
    if (options.text !== true) return bytes.toString("base64");
    return isUtf8(bytes) ? bytes.toString() : { base64: bytes.toString("base64") };
  }
  // The remaining values are scalars that JSON supports, and 64-bit integers, which become strings.
  return typeof value === "object" ? formatLong(value as Long) : (value as JsonValue);
}

/**
 * Formats a 64-bit integer in decimal. `Long.toString` is slow because it divides repeatedly, and each
 * response has two ids that use all 64 bits.
 */
function formatLong(value: Long): string {
  if (value.high === 0) return `${value.low >>> 0}`;
  return `${value.unsigned ? unsignedId(value) : signedId(value)}`;
}

/**
 * True for an empty bytes value. Only an `optional` field that was sent empty has one, because decoding drops
 * other empty values.
 */
function isEmptyBytes(value: unknown): boolean {
  return value instanceof Uint8Array && value.length === 0;
}

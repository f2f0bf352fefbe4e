import { isUtf8 } from "node:buffer";
import { types } from "node:util";
import { messageOf, decodeUtf8 } from "@quorate/base";

/**
 * Returns the value that `JSON.stringify` writes for a result or an error. A bigint becomes a decimal string.
 * Bytes become a string if they are UTF-8, and otherwise `{ base64 }`. Nested objects need their own
 * `toJSON`.
 */
export function toJsonValue(source: object): unknown {
  if (Array.isArray(source)) return source.map(fieldToJson);
  if (types.isMap(source)) return Object.fromEntries(source);
  const fields = Object.fromEntries(
    Object.entries(source).map(([name, field]) => [name, fieldToJson(field)]),
  );
  if (!(source instanceof Error)) return fields;
  // Only the message of the cause is included, because a cause may be any value, even a circular structure.
  const cause = source.cause === undefined ? undefined : messageOf(source.cause);
  return { name: source.name, message: source.message, ...fields, cause };
}

function fieldToJson(field: unknown): unknown {
  if (typeof field === "bigint") return field.toString();
  if (types.isUint8Array(field)) return isUtf8(field) ? decodeUtf8(field) : { base64: field.toBase64() };
  return Array.isArray(field) || field instanceof Error ? toJsonValue(field) : field;
}

const TO_JSON_DESCRIPTOR: PropertyDescriptor = {
  value(this: object): unknown {
    return toJsonValue(this);
  },
  writable: true,
  configurable: true,
};

/**
 * Adds a non-enumerable `toJSON` to a result. The result stays a plain object, so it still equals an object
 * literal in a user's test.
 */
export function withJson<T extends object>(result: T): T {
  return Object.defineProperty(result, "toJSON", TO_JSON_DESCRIPTOR);
}

/** An error whose JSON has its message and its fields. */
export class JsonError extends Error {
  /** Returns the form of this error that `JSON.stringify` writes. */
  toJSON(): unknown {
    return toJsonValue(this);
  }
}

import { types } from "node:util";
import { copyBytes, utf8 } from "@quorate/base";
import { invalidArgument } from "../errors";

/** A key or a value. A string stands for its UTF-8 bytes. */
export type Bytes = string | Uint8Array;

/**
 * Returns the bytes of a key or value. At run time it also takes an ArrayBuffer, a DataView, and arrays of
 * single bytes.
 *
 * @param argumentName Names the argument in errors.
 * @throws {QuorateError} INVALID_ARGUMENT: `value` has another type. Without this check it would be stored as
 *   an empty value.
 */
export function toBytes(value: Bytes, argumentName = "value"): Uint8Array {
  if (typeof value === "string") {
    if (value.isWellFormed()) return utf8(value);
    throw invalidArgument(
      `Cannot use this text as ${argumentName}: it contains half of a character (a lone surrogate), which UTF-8 can't hold`,
    );
  }
  const bytes = asUint8Array(value);
  if (bytes !== undefined) return bytes;
  throw invalidArgument(
    `Cannot use ${describeValue(value)} as ${argumentName}: ${adviceFor(value, argumentName)}`,
  );
}

/**
 * Copies a key or value that a call uses later, because the caller may reuse its buffer. A value that isn't
 * bytes is returned unchanged.
 */
export function copyIfBytes(value: Bytes): Bytes {
  const bytes = asUint8Array(value);
  return bytes === undefined ? value : copyBytes(bytes);
}

function asUint8Array(value: unknown): Uint8Array | undefined {
  if (types.isUint8Array(value)) return value;
  if (types.isAnyArrayBuffer(value)) return new Uint8Array(value);
  if (types.isDataView(value) || types.isInt8Array(value) || types.isUint8ClampedArray(value))
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  return undefined;
}

/**
 * Describes an invalid argument for an error message. The description omits the content, which may be large
 * or secret.
 */
export function describeValue(value: unknown): string {
  if (value === null || ["undefined", "number", "boolean"].includes(typeof value)) return String(value);
  if (typeof value !== "object") return `a ${typeof value}`;
  if (Array.isArray(value)) return "an array";
  const name = (value as { readonly constructor?: { readonly name?: string } }).constructor?.name;
  return name === undefined || name === "Object" ? "an object" : `an object of the class ${name}`;
}

function adviceFor(value: unknown, argumentName: string): string {
  const basicAdvice = "give a string or a Uint8Array";
  if (types.isPromise(value)) return "await it first";
  if (ArrayBuffer.isView(value))
    return `${basicAdvice}, because the order of its bytes depends on the machine`;
  if (argumentName === "key" && typeof value === "object" && value !== null && "start" in value)
    return "this call takes one key. A range goes to range, list or deleteRange";
  if (argumentName !== "value") return basicAdvice;
  if (value == null) return `${basicAdvice}. To remove a key, delete it; an empty value is ""`;
  return `${basicAdvice}. JSON.stringify makes a string of it, and keyValue.json() reads it again`;
}

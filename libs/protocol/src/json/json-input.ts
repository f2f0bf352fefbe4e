import { isUtf8 } from "node:buffer";
import { Enum, type Field, type Type } from "protobufjs/light";
import { utf8 } from "@quorate/base";
import { completeCompare } from "./compare-target";
import { JsonMappingError } from "../encoding/errors";
import { goOneofsOf, inputFieldsOf, isOneofMember, type JsonValue } from "./json-schema";
import { NESTING_MAX } from "../encoding/messages";
import { wireId } from "../encoding/int64";
import { nearestName } from "./nearest-name";
import Long from "long";

type MessageObject = Record<string, unknown>;

export interface JsonInputOptions {
  /**
   * If true, three mistakes that etcd ignores are refused, because they change what a request does: an
   * unknown field, plain text in place of base64 (as far as that is detectable), and a compare whose operand
   * doesn't belong to its target. Also, a compare without a target gets the target that matches its operand.
   */
  readonly strict?: boolean;
  /** If true, bytes fields are given as plain text, or as an object such as `{"base64":"AAE="}`. */
  readonly text?: boolean;
}

/** Where in the JSON input a value is, together with the options for reading the input. */
interface JsonLocation {
  readonly options: JsonInputOptions;
  /** The field, such as `compare[0].range_end`. */
  readonly path: string;
  readonly depth: number;
}

/**
 * Converts `json` to a message object that protobufjs's reflection API can encode.
 *
 * @throws {JsonMappingError}
 */
export function jsonToMessage(type: Type, json: JsonValue, options: JsonInputOptions = {}): MessageObject {
  return readMessage(type, json, { options, path: "", depth: 0 });
}

function readMessage(type: Type, json: JsonValue, location: JsonLocation): MessageObject {
  const { options, path, depth } = location;
  const { strict } = options;
  if (typeof json !== "object" || json === null || Array.isArray(json))
    throw typeMismatchError(path, "an object", json);
  if (depth > NESTING_MAX) throw new JsonMappingError(path, `nested more than ${NESTING_MAX} deep`);
  const fields = inputFieldsOf(type);
  const message: MessageObject = {};
  const seenOneofs = new Set<object>();
  for (const [name, value] of unwrapOneofs(type, json)) {
    const field = fields.get(name);
    if (field === undefined && strict === true) throw unknownFieldError(type, name, path);
    if (field === undefined || value === null) continue;
    const fieldPath = joinPath(path, name);
    if (Object.hasOwn(message, field.name)) throw new JsonMappingError(fieldPath, "given twice");
    if (isOneofMember(field)) {
      if (seenOneofs.has(field.partOf!)) {
        throw new JsonMappingError(fieldPath, `another member of ${field.partOf!.name} is given too`);
      }
      seenOneofs.add(field.partOf!);
    }
    const fieldLocation: JsonLocation = { options, path: fieldPath, depth };
    const fieldValue = field.repeated
      ? readList(field, value, fieldLocation)
      : readValue(field, value, fieldLocation);
    // In protobuf, an optional bytes field such as `range_end` may be empty or missing, and the two differ.
    // In JSON both mean missing, as in etcd.
    if (field.partOf?.isProto3Optional && fieldValue instanceof Uint8Array && fieldValue.length === 0)
      continue;
    message[field.name] = fieldValue;
  }
  if (strict === true && type.name === "Compare") completeCompare(message, path);
  return message;
}

/**
 * Returns the fields of a JSON object, with Go's oneof wrappers removed. Go programs that print etcd's
 * structs, and `etcdctl -w json`, show the chosen member of a oneof one level deeper:
 * `{"Request":{"request_put":{}}}`.
 */
function unwrapOneofs(type: Type, json: { [name: string]: JsonValue }): [string, JsonValue][] {
  const goOneofNames = goOneofsOf(type);
  if (goOneofNames.size === 0) return Object.entries(json);
  return Object.entries(json).flatMap(([name, value]): [string, JsonValue][] => {
    const isOneofWrapper = goOneofNames.has(name) && typeof value === "object" && value !== null;
    return isOneofWrapper ? Object.entries(value) : [[name, value]];
  });
}

function joinPath(path: string, name: string): string {
  return path === "" ? name : `${path}.${name}`;
}

/**
 * Creates the error for an unknown field, with a hint at the field that was probably meant. `path` is the
 * JSON path of the enclosing message.
 */
function unknownFieldError(type: Type, name: string, path: string): JsonMappingError {
  const fieldNames = type.fieldsArray.map((field) => field.name);
  const suggestedName = nearestName(name, fieldNames);
  const hint =
    suggestedName === undefined
      ? `${type.name} has ${fieldNames.join(", ") || "no fields"}`
      : `did you mean ${suggestedName}?`;
  return new JsonMappingError(joinPath(path, truncate(name)), `unknown field; ${hint}`);
}

function readList(field: Field, json: JsonValue, location: JsonLocation): unknown[] {
  const { options, path, depth } = location;
  if (!Array.isArray(json)) throw typeMismatchError(path, "an array", json);
  return json.map((item, index) => readValue(field, item, { options, path: `${path}[${index}]`, depth }));
}

function readValue(field: Field, json: JsonValue, location: JsonLocation): unknown {
  const { options, path, depth } = location;
  if (field.resolvedType instanceof Enum) return readEnum(field.resolvedType, json, path);
  if (field.resolvedType !== null)
    return readMessage(field.resolvedType, json, { options, path, depth: depth + 1 });
  switch (field.type) {
    case "bytes":
      return options.text === true ? readText(json, path) : readBytes(json, path, options.strict === true);
    case "string":
      if (typeof json !== "string") throw typeMismatchError(path, "a string", json);
      return json;
    case "bool":
      if (typeof json !== "boolean") throw typeMismatchError(path, "true or false", json);
      return json;
    case "int64":
      return readInteger(json, path, -(2n ** 63n), 2n ** 63n - 1n);
    case "uint64":
    case "fixed64":
      return readInteger(json, path, 0n, 2n ** 64n - 1n);
    case "int32":
      return readInteger(json, path, -(2n ** 31n), 2n ** 31n - 1n).toNumber();
    case "uint32":
    case "fixed32":
      return readInteger(json, path, 0n, 2n ** 32n - 1n).toNumber();
    default:
      throw new JsonMappingError(path, `fields of type ${field.type} have no JSON form here`);
  }
}

function readEnum(type: Enum, json: JsonValue, path: string): number {
  if (typeof json === "string") {
    const enumNumber = Object.hasOwn(type.values, json) ? type.values[json] : undefined;
    if (enumNumber === undefined)
      throw typeMismatchError(path, `one of ${Object.keys(type.values).join(", ")}`, json);
    return enumNumber;
  }
  // Unknown enum numbers are passed on. The service refuses them, as it does for gRPC clients.
  if (typeof json !== "number")
    throw typeMismatchError(path, `one of ${Object.keys(type.values).join(", ")}`, json);
  return readInteger(json, path, -(2n ** 31n), 2n ** 31n - 1n).toNumber();
}

/**
 * Reads an integer between `min` and `max`, and returns it as a `Long` with the right 64 bits. The `Long`'s
 * signedness doesn't matter for encoding.
 */
function readInteger(json: JsonValue, path: string, min: bigint, max: bigint): Long {
  const value = parseInteger(json);
  if (value === undefined) throw typeMismatchError(path, "an integer, as a number or a string", json);
  if (value < min || value > max) throw typeMismatchError(path, `an integer from ${min} to ${max}`, json);
  return wireId(value);
}

function parseInteger(json: JsonValue): bigint | undefined {
  if (typeof json === "bigint") return json;
  // A number beyond the safe integers has already lost precision, so it is refused.
  if (typeof json === "number") return Number.isSafeInteger(json) ? BigInt(json) : undefined;
  if (typeof json !== "string" || !JSON_NUMBER_PATTERN.test(json)) return undefined;
  return /^-?\d{1,20}$/.test(json) ? BigInt(json) : parseInteger(Number(json));
}

/** A number as JSON writes it. */
const JSON_NUMBER_PATTERN = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;

function readText(json: JsonValue, path: string): Uint8Array {
  if (typeof json === "string") {
    if (/\p{Surrogate}/u.test(json)) throw typeMismatchError(path, "text without single surrogates", json);
    return utf8(json);
  }
  const propertyNames = typeof json === "object" && json !== null ? Object.keys(json) : [];
  if (propertyNames.length !== 1 || propertyNames[0] !== "base64")
    throw typeMismatchError(path, 'text or {"base64":"…"}', json);
  return readBytes((json as { readonly base64: JsonValue }).base64, `${path}.base64`, true);
}

/** Accepts base64 in both alphabets, with or without padding. Line breaks are ignored, as in etcd 3.4. */
function readBytes(json: JsonValue, path: string, strict: boolean): Uint8Array {
  if (typeof json !== "string") throw typeMismatchError(path, "bytes in base64", json);
  const bytes = Buffer.from(json, "base64"); // accepts both alphabets, and skips what it can't read
  // Fast path: most clients send standard, padded base64. Re-encoding the bytes confirms this form much
  // faster than the regular expressions below could.
  if (bytes.toString("base64") === json) return bytes;
  const text = json.includes("\n") ? json.replace(/[\r\n]/g, "") : json;
  const base64Digits = text.replace(/={1,2}$/, "");
  const isPadded = base64Digits.length !== text.length;
  const hasValidLength = base64Digits.length % 4 !== 1 && (!isPadded || text.length % 4 === 0);
  if (!hasValidLength || !(/^[A-Za-z0-9+/]*$/.test(base64Digits) || /^[A-Za-z0-9_-]*$/.test(base64Digits))) {
    throw notBase64Error(path, json);
  }
  if (strict && !isPadded && base64Digits.length % 4 !== 0 && isPlainText(base64Digits, bytes))
    throw notBase64Error(path, json);
  return bytes;
}

/**
 * Returns true if an unpadded base64 string is more likely plain text, such as `foo` or `jobs/7`. There are
 * two signs. First, a real encoder sets the unused bits of the last character to 0. Second, the base64 of
 * binary data hardly ever lacks both upper-case letters and digits.
 */
function isPlainText(base64Digits: string, bytes: Buffer): boolean {
  const reencoded = bytes.toString("base64url");
  if (reencoded.at(-1) !== base64Digits.at(-1)!.replace("+", "-").replace("/", "_")) return true;
  return !/[A-Z0-9]/.test(base64Digits) && !isUtf8(bytes);
}

function notBase64Error(path: string, text: string): JsonMappingError {
  const shownInput = describeJsonValue(text);
  const encodingHint =
    text.length > 30 ? "" : `: ${JSON.stringify(Buffer.from(text).toString("base64"))} for this text`;
  return new JsonMappingError(
    path,
    `expected bytes in base64, given ${shownInput}. Encode it first${encodingHint}`,
  );
}

function typeMismatchError(path: string, expected: string, actual: JsonValue): JsonMappingError {
  return new JsonMappingError(path, `expected ${expected}, given ${describeJsonValue(actual)}`);
}

function describeJsonValue(json: JsonValue): string {
  if (Array.isArray(json)) return "an array";
  if (typeof json === "object") return json === null ? "null" : "an object";
  return truncate(typeof json === "string" ? JSON.stringify(json) : String(json));
}

function truncate(text: string): string {
  return text.length > 40 ? `${text.slice(0, 40)}…` : text;
}

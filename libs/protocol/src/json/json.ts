import { LIST_ENTRIES_MAX } from "./list-entries";
import { decodeMessage } from "../encoding/messages";
import { findMessageType, type JsonValue } from "./json-schema";
import { decodedMessageToJson, type JsonOutputOptions } from "./json-output";
import { jsonToMessage, type JsonInputOptions } from "./json-input";

// The JSON mapping of proto3 as in etcd's HTTP gateway: names as in the protos, 64-bit integers as strings,
// bytes in base64, enums by name. It is slower than protobuf, because it uses reflection instead of generated
// code.

/**
 * The maximum nesting of objects and lists. A transaction at {@link NESTING_MAX} needs 768 levels. Code that
 * walks over JSON recurses once per level, and a few thousand levels would overflow the stack.
 */
export const JSON_NESTING_MAX = 1024;

/** A JSON text has more list entries or object fields than the caller of `parseJson` allows. */
export class TooManyEntriesError extends SyntaxError {}

/**
 * Like `JSON.parse`, but integers beyond 2^53 become exact bigints, because clients send lease ids without
 * quotes.
 *
 * @param entriesMax The maximum total number of entries in all lists. The total number of fields in all
 *   objects may be {@link FIELDS_PER_ENTRY} times as high.
 * @throws {SyntaxError} `text` is not JSON, is nested deeper than {@link JSON_NESTING_MAX}, or has too many
 *   entries, fields or distinct sequences of field names.
 */
export function parseJson(text: string, entriesMax = LIST_ENTRIES_MAX): JsonValue {
  const { hasLongNumber } = checkJsonLimits(text, entriesMax);
  try {
    // Use the reviver only if the text has a long number, because a reviver makes the parser ten times
    // slower.
    return JSON.parse(text, hasLongNumber ? reviveLargeInteger : undefined) as JsonValue;
  } catch (error) {
    // V8's error message quotes the text around the syntax error, which may contain a password. So the quote
    // is removed.
    throw new SyntaxError(
      (error as Error).message.replace(/, (?:\.\.\.)?".*"(?:\.\.\.)? is not valid JSON$/s, ""),
    );
  }
}

export type { JsonInputOptions, JsonOutputOptions };

/**
 * Encodes the message that `json` describes. `null` means a missing field. Names may also be in
 * lowerCamelCase. Unknown fields are ignored unless `options` say otherwise.
 *
 * @param type Full name: `etcdserverpb.RangeRequest`.
 * @param json From {@link parseJson}.
 * @throws {JsonMappingError} `json` does not fit the message.
 */
export function messageFromJson(type: string, json: JsonValue, options?: JsonInputOptions): Uint8Array {
  const schema = findMessageType(type);
  return schema.encode(jsonToMessage(schema, json, options)).finish();
}

/**
 * Converts an encoded message to JSON. Zero and empty fields are omitted, except the chosen member of a
 * oneof.
 *
 * @param type Full name: `etcdserverpb.RangeResponse`.
 * @throws {DecodeError} `bytes` is malformed.
 */
export function messageToJson(
  type: string,
  bytes: Uint8Array,
  options?: JsonOutputOptions,
): { [name: string]: JsonValue } {
  const schema = findMessageType(type);
  return decodedMessageToJson(schema, decodeMessage(type, schema, bytes), options);
}

/**
 * The limit on object fields in a JSON text is this multiple of the limit on list entries. An operation of a
 * transaction is one list entry, and usually has three or four fields.
 */
const FIELDS_PER_ENTRY = 5;
/**
 * The maximum number of distinct object layouts (sequences of field names) in one JSON text. V8 creates a
 * hidden class for each new layout, which takes about fifty times the bytes of the field name. So one object
 * with many fields, or many objects with different fields, cost far more memory than a large transaction,
 * whose objects repeat a few layouts.
 */
const OBJECT_LAYOUTS_MAX = 16_384;
/**
 * The seed for hashing sequences of field names. The seed is random, so that no client can choose field names
 * whose hashes collide.
 */
const HASH_SEED = (Math.random() * 2 ** 32) | 0;
/**
 * The number of decimal digits of 2^53. A number with this many digits may lose precision in `JSON.parse`.
 */
const LONG_NUMBER_DIGITS = 16;

/**
 * Scans a JSON text and checks the limits on nesting, entries and object layouts, before `JSON.parse` builds
 * any object. The scan doesn't validate the syntax.
 *
 * @throws {SyntaxError}
 */
function checkJsonLimits(text: string, entriesMax: number): { readonly hasLongNumber: boolean } {
  const fieldsMax = FIELDS_PER_ENTRY * entriesMax;
  const openBrackets: number[] = [];
  /** For each nesting depth, a hash of the field names that the open object has had so far. */
  const layoutHashesByDepth = [HASH_SEED];
  // A field takes at least 4 characters, so a shorter text can't exceed `OBJECT_LAYOUTS_MAX`, and its layouts
  // aren't tracked.
  const seenLayoutHashes = text.length > 4 * OBJECT_LAYOUTS_MAX ? new Set<number>() : undefined;
  let listEntryCount = 0;
  let fieldCount = 0;
  let consecutiveDigits = 0;
  let fieldStart = 0;
  let hasLongNumber = false;
  for (let index = 0; index < text.length; index += 1) {
    const charCode = text.charCodeAt(index);
    if (charCode === QUOTE) index = endOfString(text, index);
    else if (charCode === CLOSE_OBJECT || charCode === CLOSE_LIST) openBrackets.pop();
    else if (charCode === COLON && seenLayoutHashes !== undefined && openBrackets.length > 0) {
      const layoutHash = continueFnvHash(layoutHashesByDepth[openBrackets.length]!, text, fieldStart, index);
      layoutHashesByDepth[openBrackets.length] = layoutHash;
      fieldStart = index;
      if (seenLayoutHashes.add(layoutHash).size > OBJECT_LAYOUTS_MAX)
        throw new SyntaxError(`more than ${OBJECT_LAYOUTS_MAX} different sequences of field names`);
    } else if (charCode === OPEN_OBJECT || charCode === OPEN_LIST || charCode === COMMA) {
      if (charCode !== COMMA && openBrackets.push(charCode) > JSON_NESTING_MAX)
        throw new SyntaxError(`nested more than ${JSON_NESTING_MAX} deep`);
      if (charCode !== COMMA) layoutHashesByDepth[openBrackets.length] = HASH_SEED;
      fieldStart = index;
      if (openBrackets.at(-1) === OPEN_LIST) listEntryCount += 1;
      else fieldCount += 1;
      if (listEntryCount > entriesMax || fieldCount > fieldsMax)
        throw new TooManyEntriesError(
          `more than ${entriesMax} entries in lists, or ${fieldsMax} fields in objects`,
        );
    }
    consecutiveDigits = charCode >= DIGIT_ZERO && charCode <= DIGIT_NINE ? consecutiveDigits + 1 : 0;
    hasLongNumber ||= consecutiveDigits === LONG_NUMBER_DIGITS;
  }
  return { hasLongNumber };
}

/**
 * Returns the position of the quote that ends the string which begins at `start`, or the length of the text
 * if there is none.
 */
function endOfString(text: string, start: number): number {
  for (let index = text.indexOf('"', start + 1); index >= 0; index = text.indexOf('"', index + 1)) {
    let backslashCount = 0;
    while (text.charCodeAt(index - 1 - backslashCount) === BACKSLASH) backslashCount += 1;
    if (backslashCount % 2 === 0) return index;
  }
  return text.length;
}

/** FNV-1a, continued from `hash` over a part of `text`. */
function continueFnvHash(hash: number, text: string, from: number, to: number): number {
  let result = hash;
  for (let index = from; index < to; index += 1)
    result = Math.imul(result ^ text.charCodeAt(index), 0x01000193);
  return result;
}

const COMMA = 0x2c;
const COLON = 0x3a;
const DIGIT_ZERO = 0x30;
const DIGIT_NINE = 0x39;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const OPEN_LIST = 0x5b;
const CLOSE_LIST = 0x5d;

/**
 * A reviver that turns integers beyond 2^53 into bigints. Node passes the original digits in `context`
 * (ECMAScript's "JSON.parse source text access"). Numbers with more than 20 digits fit into no field and are
 * not converted: a bigint of a million digits takes seconds.
 */
function reviveLargeInteger(_name: string, value: unknown, context?: { readonly source?: string }): unknown {
  if (typeof value !== "number" || Number.isSafeInteger(value)) return value;
  return context?.source !== undefined && INTEGER_64_PATTERN.test(context.source)
    ? BigInt(context.source)
    : value;
}

/** Matches an integer with at most as many digits as a 64-bit one has. */
const INTEGER_64_PATTERN = /^-?\d{1,20}$/;

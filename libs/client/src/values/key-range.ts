import { types } from "node:util";
import { afterPrefix, compareBytes } from "@quorate/base";
import { toBytes, describeValue, copyIfBytes, type Bytes } from "./bytes";
import { invalidArgument, type QuorateError } from "../errors";

/**
 * The keys from `start` (included) to `end` (excluded), like etcd's `key` and `range_end`. Without `end`:
 * only the key `start`. The functions of this module copy the bytes, so the caller may reuse its buffers.
 */
export interface KeyRange {
  readonly start: Uint8Array;
  /** A single zero byte means no upper bound. */
  readonly end?: Uint8Array | undefined;
}

/** A single zero byte. As a range's start it is the lowest key, and as its end it means no upper bound. */
const UNBOUNDED_KEY = new Uint8Array([0]);

/**
 * Validates and copies the range argument of a call. A string or bytes stand for exactly this key, as in
 * `get`.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: the argument is no range, or is a string that looks like a prefix
 *   or a wildcard.
 */
export function toKeyRange(range: Bytes | KeyRange): KeyRange {
  if (typeof range === "string" && /(?:^|[/*>])$/.test(range)) throw looksLikePrefixError(range);
  if (typeof range === "string" || types.isUint8Array(range)) return exactly(range);
  const fields = typeof range === "object" && range !== null ? Object.keys(range) : [];
  if (!fields.includes("start") || fields.some((field) => field !== "start" && field !== "end"))
    throw invalidArgument(
      `Cannot use ${describeValue(range)} as a range of keys: give a key, or prefix(p), between(a, b), startingAt(key) or everyKey()`,
    );
  const { start, end } = range;
  return end === undefined ? { start: copyBound(start) } : between(start, end);
}

/** Returns the error for a string that is probably meant as a prefix. */
export function looksLikePrefixError(key: string): QuorateError {
  const quotedKey = JSON.stringify(key);
  const quotedPrefix = JSON.stringify(key.replace(/[*>]$/, ""));
  return invalidArgument(
    `The string ${quotedKey} would mean one key. Write prefix(${quotedPrefix}) for all keys that begin with it, or exactly(${quotedKey}) for this one`,
  );
}

/**
 * The start of a range that was built from an empty prefix or an empty start. Its bytes equal the start of
 * `everyKey()`, but it is a separate object. So `toExplicitRange` can recognize and reject such a range.
 */
const EMPTY_START = Uint8Array.of(0);

/**
 * Like {@link toKeyRange}, for a call that must not affect more keys than intended.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: the range is unbounded only because a string is empty, which may
 *   come from an unset variable.
 */
export function toExplicitRange(range: Bytes | KeyRange, verb: "delete" | "grant"): KeyRange {
  const { start, end } = toKeyRange(range);
  if (end !== undefined && (start.length === 0 || (range as KeyRange).start === EMPTY_START))
    throw invalidArgument(
      `Cannot ${verb} a range with an empty prefix or start. If you mean all keys, write everyKey()`,
    );
  if (end?.length === 0)
    throw invalidArgument(
      `Cannot ${verb} a range with an empty end. If you mean all later keys, write startingAt(start)`,
    );
  return end === undefined ? { start } : { start, end };
}

/** Returns the range of a single key. */
export function exactly(key: Bytes): KeyRange {
  return { start: toBytes(copyIfBytes(key), "key") };
}

/**
 * Returns the range of all keys that start with `text`. An empty prefix means every key, but deletes and
 * permission grants reject an empty prefix.
 */
export function prefix(text: Bytes): KeyRange {
  const start = toBytes(copyIfBytes(text), "prefix");
  return start.length === 0 ? startingAt(start) : { start, end: afterPrefix(start) ?? UNBOUNDED_KEY };
}

/**
 * Returns the range of keys from `start` (included) to `end` (excluded), in byte order. The range is empty
 * unless `end` comes after `start`. As in etcd, an empty `end` or a zero byte means no upper bound, but
 * deletes and permission grants reject an empty `end`.
 */
export function between(start: Bytes, end: Bytes): KeyRange {
  return { start: copyBound(start, "start"), end: copyBound(end, "end") };
}

/** Returns the range of `start` and every key after it. */
export function startingAt(start: Bytes): KeyRange {
  const key = copyBound(start);
  return { start: key.length === 0 ? EMPTY_START : key, end: UNBOUNDED_KEY };
}

export function everyKey(): KeyRange {
  return { start: UNBOUNDED_KEY, end: UNBOUNDED_KEY };
}

/**
 * Returns whether the `end` of a range means that there is no upper bound. As in etcd, both an empty end and
 * a single zero byte mean that.
 */
export function isUnbounded(end: Uint8Array): boolean {
  return end.length === 0 || (end.length === 1 && end[0] === 0);
}

export function rangeIncludes({ start, end }: KeyRange, key: Uint8Array): boolean {
  if (end === undefined) return compareBytes(key, start) === 0;
  return compareBytes(key, start) >= 0 && (isUnbounded(end) || compareBytes(key, end) < 0);
}

function copyBound(key: Bytes, boundName: "start" | "end" = "start"): Uint8Array {
  return toBytes(copyIfBytes(key), `${boundName} of a range`);
}

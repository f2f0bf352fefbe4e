import { types } from "node:util";
import { afterPrefix } from "@quorate/base";
import { bytesOf, described, copyIfBytes, type Bytes } from "./bytes";
import { invalidArgument } from "../errors";
import { warnOnce } from "../warnings";

/**
 * The keys from `start` (included) to `end` (excluded), like etcd's `key` and `range_end`. Without `end`: only the key `start`.
 * The functions of this module copy the bytes, so the caller may reuse its buffers.
 */
export interface KeyRange {
  readonly start: Uint8Array;
  /** A single zero byte means no upper bound. */
  readonly end?: Uint8Array | undefined;
}

const UNBOUNDED = new Uint8Array([0]);

/**
 * Returns the range that a call was given. A string or bytes stand for exactly this key, as in `get`.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: it is no range.
 */
export function rangeOf(range: Bytes | KeyRange): KeyRange {
  if (typeof range === "string" && /(?:^|[/*])$/.test(range)) warnOfOneKey(range);
  if (typeof range === "string" || types.isUint8Array(range)) return exactly(range);
  const fields = typeof range === "object" && range !== null ? Object.keys(range) : [];
  if (!fields.includes("start") || fields.some((field) => field !== "start" && field !== "end"))
    throw invalidArgument(
      `Cannot use ${described(range)} as a range of keys: give a key, or prefix(p), between(a, b), startingAt(key) or everyKey()`,
    );
  const { start, end } = range;
  return end === undefined ? { start: boundOf(start) } : between(start, end);
}

/** Each key is warned of once, and only this many. */
const WARNINGS_MAX = 16;
const warned = new Set<string>();

/** Warns that a string which looks like a prefix stands for one key. The call goes on, because that key may be meant. */
export function warnOfOneKey(key: string): void {
  if (warned.has(key) || warned.size >= WARNINGS_MAX) return;
  warned.add(key);
  process.emitWarning(prefixAdvice(key), { code: "QUORATE_ONE_KEY" });
}

function prefixAdvice(key: string): string {
  const [text, start] = [JSON.stringify(key), JSON.stringify(key.replace(/\*$/, ""))];
  return `The string ${text} means one key. Write prefix(${start}) for all keys that begin with it, or exactly(${text}) for this one`;
}

/** Returns the range of a single key. */
export function exactly(key: Bytes): KeyRange {
  return { start: bytesOf(copyIfBytes(key), "key") };
}

/** Returns the range of all keys that start with `text`. An empty prefix means every key. */
export function prefix(text: Bytes): KeyRange {
  const start = bytesOf(copyIfBytes(text), "prefix");
  return start.length === 0 ? everyKey() : { start, end: afterPrefix(start) ?? UNBOUNDED };
}

/** Returns the keys from `start` (included) to `end` (excluded), in byte order. There are none unless `end` comes after `start`. As in etcd, an empty `end` or a zero byte means no end. */
export function between(start: Bytes, end: Bytes): KeyRange {
  if (end === "")
    warnOnce(
      "QUORATE_OPEN_RANGE",
      'between(start, "") means every key from start on. If you mean that, write startingAt(start)',
    );
  return { start: boundOf(start, "start"), end: boundOf(end, "end") };
}

/** Returns the range of `start` and every key after it. */
export function startingAt(start: Bytes): KeyRange {
  const key = boundOf(start);
  return { start: key.length === 0 ? UNBOUNDED : key, end: UNBOUNDED };
}

export function everyKey(): KeyRange {
  return { start: UNBOUNDED, end: UNBOUNDED };
}

/** Whether the `end` of a range stands for no upper bound. To etcd, an empty one means the same as a zero byte. */
export function isUnbounded(end: Uint8Array): boolean {
  return end.length === 0 || (end.length === 1 && end[0] === 0);
}

function boundOf(key: Bytes, name: "start" | "end" = "start"): Uint8Array {
  return bytesOf(copyIfBytes(key), `${name} of a range`);
}

import { afterPrefix } from "@quorate/base";
import { parseKeyText, keyText } from "@quorate/inspection";
import { latin1ToBytes, bytesToLatin1 } from "./latin1";

/**
 * A half-open range of keys. The bounds are binary strings with one character for each byte, so they compare
 * in the same order as the bytes.
 */
export interface KeyRange {
  readonly start: string;
  readonly end: string;
}

/**
 * The end of an unbounded key range. This character sorts after every key, because its code (256) is higher
 * than any byte.
 */
export const NO_END = "\u0100";

/** Returns the parts of `requested` that `allowed` covers, in order. Adjacent parts are merged. */
export function coveredParts(requested: KeyRange, allowed: readonly KeyRange[]): KeyRange[] {
  const parts: KeyRange[] = [];
  for (const range of allowed.toSorted((a, b) => (a.start < b.start ? -1 : 1))) {
    const start = range.start > requested.start ? range.start : requested.start;
    const end = range.end < requested.end ? range.end : requested.end;
    const lastPart = parts.at(-1);
    if (start >= end) continue;
    if (lastPart === undefined || lastPart.end < start) parts.push({ start, end });
    else if (lastPart.end < end) parts[parts.length - 1] = { start: lastPart.start, end };
  }
  return parts;
}

/** Returns true if `allowed` covers all of `requested`. */
export function isCovered(requested: KeyRange, allowed: readonly KeyRange[]): boolean {
  const [part] = coveredParts(requested, allowed);
  return part?.start === requested.start && part.end === requested.end;
}

/** Returns the range of all keys that start with `prefix`. The prefix is percent-encoded by `keyText`. */
export function prefixRange(prefix: string): KeyRange {
  const start = parseKeyText(prefix);
  const end = afterPrefix(start);
  return { start: bytesToLatin1(start) || "\0", end: end === undefined ? NO_END : bytesToLatin1(end) };
}

/** Returns the range that contains only `key`. The key is percent-encoded by `keyText`. */
export function keyRange(key: string): KeyRange {
  const start = bytesToLatin1(parseKeyText(key));
  return { start, end: `${start}\0` };
}

/** A key range for display. Its keys are percent-encoded by `keyText`. */
export type NamedRange =
  | { readonly kind: "prefix" | "key"; readonly name: string }
  /** A general range that starts at `name`. `end` is `undefined` if the range is unbounded. */
  | { readonly kind: "range"; readonly name: string; readonly end: string | undefined };

/**
 * Classifies each distinct range as a single key, a prefix or a general range, for display. The result is in
 * key order.
 */
export function namedRanges(ranges: readonly KeyRange[]): NamedRange[] {
  const uniqueRanges = new Map(ranges.map((range) => [JSON.stringify([range.start, range.end]), range]));
  return [...uniqueRanges.values()]
    .sort((a, b) => (a.start < b.start ? -1 : 1))
    .map(({ start, end }) => {
      const name = keyText(latin1ToBytes(start));
      if (end === keyRange(name).end) return { kind: "key", name };
      if (end === prefixRange(name).end) return { kind: "prefix", name };
      return { kind: "range", name, end: end === NO_END ? undefined : keyText(latin1ToBytes(end)) };
    });
}

/** Keys as strings with a character for each byte, which compare as the bytes do. */
export interface KeyRange {
  readonly start: string;
  readonly end: string;
}

/** Follows every key, since no byte is as high. */
export const NO_END = "\u0100";

/** Returns the parts of `wanted` that `allowed` covers, in order. Parts that touch are joined. */
export function coveredParts(wanted: KeyRange, allowed: readonly KeyRange[]): KeyRange[] {
  const parts: KeyRange[] = [];
  for (const range of allowed.toSorted((a, b) => (a.start < b.start ? -1 : 1))) {
    const start = range.start > wanted.start ? range.start : wanted.start;
    const end = range.end < wanted.end ? range.end : wanted.end;
    const last = parts.at(-1);
    if (start >= end) continue;
    if (last === undefined || last.end < start) parts.push({ start, end });
    else if (last.end < end) parts[parts.length - 1] = { start: last.start, end };
  }
  return parts;
}

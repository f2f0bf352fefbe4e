import type { KeyRange } from "@quorate/mvcc";
import { PackedRange, withoutOverlaps } from "./packed-range";
import type { Watcher } from "./watcher";

/** A request with more asks for all keys. It is sent again for each chunk, and so many ranges leave out little. */
const RANGES_MAX = { count: 256, keyBytes: 64 * 1024 };

/** Returns the ranges that a read of history names for these watchers; `undefined`: all keys. */
export function rangesToRead(watchers: Iterable<Watcher>): readonly KeyRange[] | undefined {
  const distinct = new Map<string, PackedRange>();
  let keyBytes = 0;
  for (const { ranges } of watchers) {
    for (const range of ranges) {
      const { text } = range;
      if (distinct.has(text)) continue;
      distinct.set(text, range);
      keyBytes += range.keyBytes;
      if (distinct.size > RANGES_MAX.count || keyBytes > RANGES_MAX.keyBytes) return undefined;
    }
  }
  return withoutOverlaps(distinct.values()).map((range) => range.unpacked());
}

/**
 * Returns a test of whether a watcher has no other keys than those that were read.
 *
 * @param read A result of {@link rangesToRead}.
 */
export function coveredBy(read: readonly KeyRange[] | undefined): (watcher: Watcher) => boolean {
  if (read === undefined) return () => true;
  const sorted = read.map((range) => PackedRange.of(range));
  const isCovered = ({ from, to }: PackedRange): boolean =>
    from >= to || to <= (sorted.findLast((range) => range.from <= from)?.to ?? "");
  return ({ ranges }) => ranges.every(isCovered);
}

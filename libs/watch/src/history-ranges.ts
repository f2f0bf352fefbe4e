import type { KeyRange } from "@quorate/mvcc";
import { PackedRange, withoutOverlaps } from "./packed-range";
import type { Watcher } from "./watcher";

/**
 * Above these limits, a history request asks for all keys. The ranges are sent again for each chunk, and so
 * many ranges would filter out little.
 */
const RANGES_MAX = { count: 256, keyBytes: 64 * 1024 };

/** Returns the key ranges that a history request needs for these watchers, or `undefined` for all keys. */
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
 * Returns a predicate that is true if all keys of a watcher are within the ranges that were read.
 *
 * @param readRanges A result of {@link rangesToRead}.
 */
export function coveredBy(readRanges: readonly KeyRange[] | undefined): (watcher: Watcher) => boolean {
  if (readRanges === undefined) return () => true;
  const sorted = readRanges.map((range) => PackedRange.of(range));
  const isCovered = ({ from, to }: PackedRange): boolean =>
    from >= to || to <= (sorted.findLast((range) => range.from <= from)?.to ?? "");
  return ({ ranges }) => ranges.every(isCovered);
}

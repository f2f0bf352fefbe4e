import type { KeyRange } from "@quorate/mvcc";
import { PackedRange, withoutOverlaps } from "./packed-range";
import type { Watcher } from "./watcher";

/**
 * The limits for the key ranges in a request for past events. If the watchers' ranges exceed a limit, the
 * request asks for all keys instead. The ranges would be sent again for each chunk of history, and so many
 * ranges would filter out few events.
 */
const HISTORY_RANGE_LIMITS = { count: 256, keyBytes: 64 * 1024 };

/** Returns the key ranges that a history request needs for these watchers, or `undefined` for all keys. */
export function rangesToRead(watchers: Iterable<Watcher>): readonly KeyRange[] | undefined {
  const distinctRanges = new Map<string, PackedRange>();
  let keyBytes = 0;
  for (const { ranges } of watchers) {
    for (const range of ranges) {
      const { text: rangeId } = range;
      if (distinctRanges.has(rangeId)) continue;
      distinctRanges.set(rangeId, range);
      keyBytes += range.keyBytes;
      if (distinctRanges.size > HISTORY_RANGE_LIMITS.count || keyBytes > HISTORY_RANGE_LIMITS.keyBytes)
        return undefined;
    }
  }
  return withoutOverlaps(distinctRanges.values()).map((range) => range.unpacked());
}

/**
 * Returns a predicate that is true if all keys of a watcher are within the ranges that were read.
 *
 * @param readRanges A result of {@link rangesToRead}.
 */
export function coveredBy(readRanges: readonly KeyRange[] | undefined): (watcher: Watcher) => boolean {
  if (readRanges === undefined) return () => true;
  const sortedReadRanges = readRanges.map((range) => PackedRange.of(range));
  const isCovered = ({ from, to }: PackedRange): boolean =>
    from >= to || to <= (sortedReadRanges.findLast((range) => range.from <= from)?.to ?? "");
  return ({ ranges }) => ranges.every(isCovered);
}

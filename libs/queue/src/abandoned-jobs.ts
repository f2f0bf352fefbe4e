// Finds abandoned jobs: the jobs of dead workers. When a worker's lease expires, the `taken` keys of its jobs
// are deleted, and no key points to these jobs any more.
//
// But the store can count the keys of a range without reading them all. A range of ids contains abandoned
// jobs if it has more keys in `jobs` than in `ready` and `taken` together, so a binary search finds them. An
// index of the running jobs would cost two more writes for each job, and workers in other languages would
// have to maintain that index too.
import { concatBytes } from "@quorate/base";
import { AFTER_DIGITS, encodeUtf8, type QueueLayout } from "./queue-layout";
import type { KeyRange, ReadRanges, StoredKey } from "./queue-store";

/** The binary search stops at a range with at most this many jobs, and reads all keys of that range. */
const JOBS_PER_READ_MAX = 256;
/** The parts of a queue (PART in the key `NAME/PART/ID`) whose keys the search counts. */
const COUNTED_KEY_PARTS = ["jobs", "ready", "taken"] as const;

/** The range of job ids to search for abandoned jobs. */
export interface SearchedIds {
  readonly from?: string;
  /** The exclusive end of the range. */
  readonly to?: string | undefined;
  /**
   * True if the keys of another queue lie within this queue's key range. For example, the queue `app/jobs` is
   * nested in `app`. See `QueueLayout.nested`.
   */
  readonly hasNested: boolean;
}

/**
 * Yields the keys in `jobs` that are neither ready nor taken, without their values, in the order of their
 * ids.
 */
export function findAbandonedJobs(
  { from = "", to, hasNested }: SearchedIds,
  layout: QueueLayout,
  read: ReadRanges,
): AsyncGenerator<readonly StoredKey[], void> {
  const idOffset = encodeUtf8(layout.of("jobs")).length;

  async function* searchIdRange(
    start: Uint8Array,
    end?: Uint8Array,
  ): AsyncGenerator<readonly StoredKey[], void> {
    const ranges = COUNTED_KEY_PARTS.map((part): KeyRange => {
      const wholePartRange = layout.all(part);
      return {
        start: concatBytes([wholePartRange.start, start]),
        end: end ? concatBytes([wholePartRange.start, end]) : wholePartRange.end,
      };
    });
    const [jobs, ready, taken, ...firstAndLastJob] = await read([
      ...ranges.map((range) => ({ ...range, countOnly: true })),
      ...[false, true].map((isDescending) => ({ ...ranges[0]!, keysOnly: true, limit: 1, isDescending })),
    ]);
    if (jobs!.count <= ready!.count + taken!.count) return;
    if (jobs!.count <= JOBS_PER_READ_MAX) {
      yield await readAbandoned(ranges);
      return;
    }
    const [first, last] = firstAndLastJob.map(({ keyValues }) => keyValues[0]!.key.subarray(idOffset));
    const middle = midpointId(first!, last!);
    yield* searchIdRange(start, middle);
    yield* searchIdRange(middle, end);
  }

  async function readAbandoned(ranges: readonly KeyRange[]): Promise<StoredKey[]> {
    const [jobs, ...readyAndTakenResults] = await read(ranges.map((range) => ({ ...range, keysOnly: true })));
    const keys = readyAndTakenResults.flatMap(({ keyValues }) => keyValues);
    const readyOrTaken = new Set(keys.map((key) => layout.idOf("ready", key) ?? layout.idOf("taken", key)));
    return jobs!.keyValues.filter((job) => !readyOrTaken.has(layout.idOf("jobs", job)));
  }

  const endId = hasNested && (to === undefined || to > AFTER_DIGITS) ? AFTER_DIGITS : to;
  return searchIdRange(encodeUtf8(from), endId === undefined ? undefined : encodeUtf8(endId));
}

/** Returns an id roughly halfway between two ids: greater than `first`, and at most `last`. */
function midpointId(first: Uint8Array, last: Uint8Array): Uint8Array {
  const firstDifferingIndex = last.findIndex((byte, index) => byte !== first[index]);
  return Uint8Array.of(
    ...last.subarray(0, firstDifferingIndex),
    Math.ceil(((first[firstDifferingIndex] ?? -1) + last[firstDifferingIndex]!) / 2),
  );
}

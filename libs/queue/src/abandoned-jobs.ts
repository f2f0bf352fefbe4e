// Finds the jobs of dead workers. The end of a lease deletes their keys in `taken`, and leaves nothing that
// leads to them.
//
// But members count the keys of a range without reading them all. So a range has abandoned jobs if it has
// more keys in `jobs` than in `ready` and `taken`, and halving such ranges finds them. An index of the jobs
// in progress would cost two more writes for each job, and every worker in another language would have to
// keep it.
import { concatBytes } from "@quorate/base";
import { AFTER_DIGITS, encodeUtf8, type QueueLayout } from "./queue-layout";
import type { KeyRange, ReadRanges, StoredKey } from "./queue-store";

/** A range with at most this many jobs is read, and not halved again. */
const PAGE_JOBS = 256;
const PARTS = ["jobs", "ready", "taken"] as const;

export interface SearchedIds {
  readonly from?: string;
  /** The first id that is left out. */
  readonly to?: string | undefined;
  /** See `QueueLayout.nested`. */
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

  async function* search(start: Uint8Array, end?: Uint8Array): AsyncGenerator<readonly StoredKey[], void> {
    const ranges = PARTS.map((part): KeyRange => {
      const all = layout.all(part);
      return { start: concatBytes([all.start, start]), end: end ? concatBytes([all.start, end]) : all.end };
    });
    const [jobs, ready, taken, ...ends] = await read([
      ...ranges.map((range) => ({ ...range, countOnly: true })),
      ...[false, true].map((isDescending) => ({ ...ranges[0]!, keysOnly: true, limit: 1, isDescending })),
    ]);
    if (jobs!.count <= ready!.count + taken!.count) return;
    if (jobs!.count <= PAGE_JOBS) {
      yield await readAbandoned(ranges);
      return;
    }
    const [first, last] = ends.map(({ keyValues }) => keyValues[0]!.key.subarray(idOffset));
    const middle = midpointId(first!, last!);
    yield* search(start, middle);
    yield* search(middle, end);
  }

  async function readAbandoned(ranges: readonly KeyRange[]): Promise<StoredKey[]> {
    const [jobs, ...states] = await read(ranges.map((range) => ({ ...range, keysOnly: true })));
    const keys = states.flatMap(({ keyValues }) => keyValues);
    const readyOrTaken = new Set(keys.map((key) => layout.idOf("ready", key) ?? layout.idOf("taken", key)));
    return jobs!.keyValues.filter((job) => !readyOrTaken.has(layout.idOf("jobs", job)));
  }

  const last = hasNested && (to === undefined || to > AFTER_DIGITS) ? AFTER_DIGITS : to;
  return search(encodeUtf8(from), last === undefined ? undefined : encodeUtf8(last));
}

/** Returns an id that is above `first`, and not above `last`. */
function midpointId(first: Uint8Array, last: Uint8Array): Uint8Array {
  const firstDifference = last.findIndex((byte, index) => byte !== first[index]);
  return Uint8Array.of(
    ...last.subarray(0, firstDifference),
    Math.ceil(((first[firstDifference] ?? -1) + last[firstDifference]!) / 2),
  );
}

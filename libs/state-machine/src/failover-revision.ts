/**
 * Chooses the revision at which a cluster goes on after it has given up writes: by a failover, a recovery, a restore or `--force-new-cluster`.
 *
 * Clients remember the revisions of the lost writes, so these must never stand for other changes. A fixed jump is not enough: two clusters that
 * know nothing of each other may go on from the same data, and would land at the same revision. All that they share is the time. So the new
 * revision is the count of microseconds since 2026. No cluster makes a million revisions in a second, so a later jump lands above all that
 * an earlier one has reached.
 */
import type { Revision } from "@quorate/mvcc";
import { LAST_REVISION, RESTORED_REVISION_MAX } from "./last-revision";

const BEGINNING_OF_2026_MS = 1_767_225_600_000;
/** More than a lost cluster can have added, whatever the clocks say. */
const JUMP_MIN = 1_000_000_000;
/** No cluster counts this far, so such a revision comes from a jump. The clock has passed it on 12 January 2026. */
const FROM_CLOCK_MIN = 1_000_000_000_000;

/**
 * @param revision The highest revision that is known to have been used.
 * @param at The time of the jump, in milliseconds since 1970.
 */
export function revisionAfterFailover(revision: number, at: number): Revision {
  const least = revision + JUMP_MIN;
  const microseconds = Math.floor((at - BEGINNING_OF_2026_MS) * 1000);
  // A revision from the clock falls behind the clock from then on, and so do the lost ones after it. A distance from it would put the
  // result ahead of the clock, and so ahead of the next jump from older data.
  const isAbove = revision >= FROM_CLOCK_MIN ? microseconds > revision : microseconds >= least;
  if (isAbove && microseconds <= RESTORED_REVISION_MAX / 2) return microseconds as Revision;
  // A clock is wrong. The time then still keeps two jumps apart, within the next billion.
  const offset = (((microseconds - least) % JUMP_MIN) + JUMP_MIN) % JUMP_MIN;
  return Math.min(least + offset, LAST_REVISION) as Revision;
}

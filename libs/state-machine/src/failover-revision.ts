/**
 * Chooses the revision at which a cluster continues after it may have lost writes: after a failover, a
 * recovery, a restore or `--force-new-cluster`.
 *
 * Clients remember the revisions of the lost writes, so these must never be reused for other changes. A fixed
 * jump is not enough: two clusters that know nothing of each other may continue from the same data, and would
 * reach the same revision. All that they have in common is the time. So the new revision is the number of
 * microseconds since 2026. No cluster creates a million revisions in a second, so a later jump lands above
 * all that an earlier one has reached.
 */
import type { Revision } from "@quorate/mvcc";
import { LAST_REVISION, RESTORED_REVISION_MAX } from "./last-revision";

const BEGINNING_OF_2026_MS = 1_767_225_600_000;
/** The smallest jump: more revisions than a lost cluster can have added, whatever the clocks say. */
const JUMP_MIN = 1_000_000_000;
/**
 * A revision from this one on was derived from the clock by a jump, because no cluster counts this far. The
 * clock passed this value on 12 January 2026.
 */
const CLOCK_REVISION_MIN = 1_000_000_000_000;

/**
 * Returns the revision at which the cluster continues.
 *
 * @param revision The highest revision that is known to have been used.
 * @param timeMs The time of the jump, in milliseconds since 1970.
 */
export function revisionAfterFailover(revision: number, timeMs: number): Revision {
  const lowestSafeRevision = revision + JUMP_MIN;
  const microseconds = Math.floor((timeMs - BEGINNING_OF_2026_MS) * 1000);
  // A revision that was derived from the clock falls behind the clock from then on, and so do the lost
  // revisions after it. So it needs no minimum jump. Adding one would put the result ahead of the clock, and
  // thus ahead of the next jump from older data.
  const isClockHighEnough =
    revision >= CLOCK_REVISION_MIN ? microseconds > revision : microseconds >= lowestSafeRevision;
  if (isClockHighEnough && microseconds <= RESTORED_REVISION_MAX / 2) return microseconds as Revision;
  // The clock is wrong. The time is still used as an offset within the next billion revisions, to keep two
  // jumps apart.
  const offset = (((microseconds - lowestSafeRevision) % JUMP_MIN) + JUMP_MIN) % JUMP_MIN;
  return Math.min(lowestSafeRevision + offset, LAST_REVISION) as Revision;
}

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
/**
 * The minimum amount by which the revision jumps ahead. This is more than the revisions that a lost cluster
 * can have added, so it is safe even with wrong clocks.
 */
const REVISION_JUMP_MIN = 1_000_000_000;
/**
 * A revision at or above this value must have been derived from the clock by an earlier failover, because no
 * cluster counts this far by writes. The microseconds since 2026 passed this value on 12 January 2026.
 */
const CLOCK_REVISION_MIN = 1_000_000_000_000;

/**
 * Returns the revision at which the cluster continues.
 *
 * @param revision The highest revision that is known to have been used.
 * @param timeMs The time of the jump, in milliseconds since 1970.
 */
export function revisionAfterFailover(revision: number, timeMs: number): Revision {
  const lowestSafeRevision = revision + REVISION_JUMP_MIN;
  const microsecondsSince2026 = Math.floor((timeMs - BEGINNING_OF_2026_MS) * 1000);
  // If `revision` itself came from the clock, the clock only needs to be above it. Writes raise the revision
  // more slowly than the clock runs, so the lost revisions are below the clock too. Adding the minimum jump
  // would do harm: the result could be ahead of the clock, and a later jump from older data would land below
  // it.
  const isClockHighEnough =
    revision >= CLOCK_REVISION_MIN
      ? microsecondsSince2026 > revision
      : microsecondsSince2026 >= lowestSafeRevision;
  if (isClockHighEnough && microsecondsSince2026 <= RESTORED_REVISION_MAX / 2)
    return microsecondsSince2026 as Revision;
  // The clock is wrong, so jump by at least the minimum. The time still picks an offset within the next
  // billion revisions, so that two independent jumps are unlikely to land on the same revision.
  const offset =
    (((microsecondsSince2026 - lowestSafeRevision) % REVISION_JUMP_MIN) + REVISION_JUMP_MIN) %
    REVISION_JUMP_MIN;
  return Math.min(lowestSafeRevision + offset, LAST_REVISION) as Revision;
}

/**
 * Chooses the revision at which a cluster goes on after a failover.
 *
 * Clients remember revisions of the lost site, so these must never stand for other changes. A fixed jump is not enough: two sites that know
 * nothing of each other may fail over from the same data, and would land at the same revision. All that they share is the time. So the new
 * revision is the count of microseconds since 2026. No cluster makes a million revisions in a second, so a later failover begins above all
 * that an earlier one has reached.
 */
import type { Revision } from "@quorate/mvcc";
import { LAST_REVISION, RESTORED_REVISION_MAX } from "./last-revision";

const BEGINNING_OF_2026_MS = 1_767_225_600_000;
/** More than a lost site can have added, whatever the clocks say. */
const JUMP_MIN = 1_000_000_000;

/**
 * @param at The time of the failover, in milliseconds since 1970.
 * @param isLast No other member can have gone beyond `revision`. The result then needs no distance from it, which would put it ahead of the
 *   clock, and so ahead of the next failover.
 */
export function revisionAfterFailover(revision: number, at: number, isLast = false): Revision {
  const least = revision + JUMP_MIN;
  const microseconds = (at - BEGINNING_OF_2026_MS) * 1000;
  if (microseconds >= (isLast ? revision + 1 : least) && microseconds <= RESTORED_REVISION_MAX / 2)
    return microseconds as Revision;
  // The clock is wrong, or the revision has jumped lately. The time then still keeps two failovers apart, within the next billion.
  const offset = (((microseconds - least) % JUMP_MIN) + JUMP_MIN) % JUMP_MIN;
  return Math.min(least + offset, LAST_REVISION) as Revision;
}

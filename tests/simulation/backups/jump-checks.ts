/** Checks that after a restore or a recovery no revision is used for two different changes. */
import { maxOf } from "@quorate/base";
import { revisionAfterFailover } from "@quorate/state-machine";
import { newestRevisionOf } from "./ledger";
import type { SiteView } from "./participants";
import type { State } from "./truth";
import { Violation } from "./violation";
import type { World } from "./world";

/** An upper bound for the number of writes of a simulated cluster. */
const WRITES_MAX = 10_000;

/**
 * Returns the revision at which a cluster goes on from `source`.
 *
 * @param highest The highest revision that the command has found in the target.
 * @throws {Violation}
 */
export function checkedRevisionJump(world: World, site: SiteView, source: State, highest: number): number {
  const next = revisionAfterFailover(Math.max(source.last.revision, highest), site.date());
  world.count("the revision jumps");
  const used = world.writes.map(({ revision }) => revision);
  if (used.some((revision) => next <= revision && revision < next + WRITES_MAX))
    throw new Violation(`the revisions from ${next} on are used again`);
  // Nobody knows how far a wrong clock has taken a cluster that has left no backup.
  const highestKnown = world.hadWrongClock ? newestRevisionOf(world.ledger.usable) : maxOf(used);
  if (next <= highestKnown)
    throw new Violation(`the revision jumps to ${next}, though ${highestKnown} was used`);
  return next;
}

/**
 * If `quorate backup now` exits with 0, its backup holds every write that was acknowledged before it began.
 */
import type { BackupNotice } from "@quorate/backup-agent";
import type { SiteView } from "./participants";
import { isSameData, type State } from "./truth";
import type { World } from "./world";

/** @param stateAtStart The cluster's state when the command began. */
export function checkRequested(
  world: World,
  site: SiteView,
  stateAtStart: State,
  notice: BackupNotice,
): void {
  if (notice.kind === "progress") return;
  if (notice.kind === "failed" || notice.hasLeader === false) return world.count("backup now fails");
  // The data were replaced meanwhile, and the writes with them.
  if (site.timeline !== stateAtStart.timeline) return;
  world.count("backup now succeeds");
  const { id } = notice.kind === "made" ? notice.backup : notice.since;
  const state = world.ledger.backups.get(id)?.state;
  if (state === undefined) return world.report(`backup now names ${id}, which is not in the target`);
  if (
    !isSameData(state, stateAtStart) &&
    (state.timeline !== stateAtStart.timeline || state.index < stateAtStart.index)
  )
    world.report(
      `backup now names ${id}, which lacks log entry ${stateAtStart.index} of ${stateAtStart.timeline.name}`,
    );
}

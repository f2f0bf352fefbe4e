/**
 * Checks that agents detect every rollback, report no false one, and make no full backup without a reason.
 */
import { isSameCluster } from "@quorate/lineage";
import type { AgentView } from "./participants";
import type { TrueBackup } from "./ledger";
import { SETTLE_MS, SECOND } from "./times";
import type { World } from "./world";

/** A new backup never shares its branch with abandoned ones. */
export function checkBranch(world: World, backup: TrueBackup): void {
  const { timeline } = backup.state;
  if ((backup.manifest.stream?.pieces ?? 1) > 1) return;
  const abandoned = world.ledger.stored.find(
    (other) =>
      other.rollbacks === backup.rollbacks &&
      isSameCluster(other.state.timeline.lineage, timeline.lineage) &&
      !timeline.inherits(other.state) &&
      // An agent may finish a backup of the data from before a rollback.
      !other.state.timeline.inherits(backup.state) &&
      world.ledger.isIntact(other, "manifest"),
  );
  if (abandoned !== undefined)
    world.report(`${backup.id} is in one history with ${abandoned.id}, which a rollback has abandoned`);
}

export function checkRollbackWarning(world: World, { name, site: { timelines } }: AgentView): void {
  world.count("a rollback is found");
  // The data may have been replaced again while the agent compared them.
  const isTrue = timelines
    .slice(-2)
    .some(({ timeline }) =>
      [...world.ledger.backups.values()].some(
        ({ state }) => isSameCluster(state.timeline.lineage, timeline.lineage) && !timeline.continues(state),
      ),
    );
  if (!isTrue) world.report(`${name} reports a rollback that has not happened`);
}

/**
 * Checks that, without recent faults, two full backups of a cluster fall in different periods of its
 * schedule.
 */
export function checkFullBackup(world: World, { settings }: AgentView, backup: TrueBackup): void {
  const periodOf = ({ manifest }: TrueBackup): number =>
    Math.floor(manifest.createdAt / (settings.fullSeconds * SECOND));
  if (backup.manifest.kind !== "full" || world.msSinceAccident < SETTLE_MS) return;
  const previous = [...world.ledger.backups.values()].findLast(
    (other) =>
      other !== backup && other.manifest.kind === "full" && other.state.timeline === backup.state.timeline,
  );
  if (
    previous &&
    previous.completedAt > world.lastAccidentAt + SETTLE_MS / 2 &&
    periodOf(previous) === periodOf(backup)
  )
    world.report(`the full backup ${backup.id} follows ${previous.id} without a reason`);
}

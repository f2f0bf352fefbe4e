/** An agent removes only backups of its own history, breaks no chain, and never removes the last one. */
import { parseBackupName } from "@quorate/backup";
import { supersedes } from "@quorate/lineage";
import type { AgentView } from "./participants";
import { blobName, isMerged, newestRevisionOf, findRestorable, type TrueBackup } from "./ledger";
import { directoryOf } from "./target";
import type { ClusterTimeline } from "./truth";
import { DAY, DETECTION_MS, SECOND } from "./times";
import type { World } from "./world";

const NEXT_REMOVAL_MS = 10 * SECOND;
/** How long a merge leaves its segments in the target. */
const MERGED_MS = 30 * SECOND;

/** @param isOwner The agent has written this blob, or has deleted its manifest. */
export function checkDeletion(world: World, agent: AgentView, name: string, isOwner: boolean): void {
  const { target, ledger } = world;
  const { id, part } = parseBackupName(name) ?? {};
  // The marker blobs in a directory of segments contain no data. If they are deleted too early, a restore
  // shows it.
  if (id === undefined) return;
  if (part === "manifest") return checkRemoval(world, agent, ledger.backups.get(id)!);
  if (target.blobs.has(`${directoryOf(name)}/manifest`))
    return world.report(`${agent.name} deletes ${name} before its manifest`);
  if (isOwner) return;
  // Two agents of a cluster may remove one backup at the same time.
  const backup = ledger.backups.get(id);
  if (backup !== undefined && agent.site.timeline.inherits(backup.state)) return;
  world.count("unfinished data are swept");
  if (world.date() - target.blobs.get(name)!.modifiedAt < DAY)
    world.report(`${agent.name} deletes ${name}, which another agent may still be writing`);
}

function checkRemoval(world: World, agent: AgentView, backup: TrueBackup): void {
  const { name, site, access } = agent;
  const { usable, stored } = world.ledger;
  const now = world.time.now();
  if (isMerged(backup, usable)) {
    // The merged backup has expired too if retention dropped this segment just as the merge ended.
    backup.isExpired = usable.some(
      (other) => other !== backup && endsWithSegment(other, backup) && now - other.completedAt < MERGED_MS,
    );
    return world.count("a merged piece is removed");
  }
  world.count("a backup is removed");
  backup.isExpired = usable.includes(backup);
  // The segments of an expired backup will be removed, and so will a merge of expired segments. They only
  // wait for a later round.
  const expired = [...world.ledger.backups.values()].filter(({ isExpired }) => isExpired);
  const isLeftOver = (other: TrueBackup): boolean =>
    isMerged(other, [...usable, ...expired]) || expired.some((segment) => endsWithSegment(other, segment));
  // The agent may not have noticed yet that its cluster has other data.
  const timelines = site.timelines
    .filter((_, index) => now - (site.timelines[index + 1]?.at ?? now) <= DETECTION_MS)
    .map(({ timeline }) => timeline);
  if (!isMerged(backup, stored) && !timelines.some((timeline) => timeline.inherits(backup.state)))
    return world.report(`${name} deletes ${backup.id}, which is of another history`);
  // No agent can know of corruption that has come after its last listing.
  if (world.corruptAt >= access.listedAt && now - world.corruptAt <= DETECTION_MS) return;
  const before = findRestorable(usable);
  const after = findRestorable(usable.filter((other) => other !== backup));
  for (const other of before) {
    if (other === backup || after.has(other) || isLeftOver(other)) continue;
    // The target has no locks. If this breaks a backup that another agent has just added, that agent must
    // handle it like any other loss.
    if (other.agentId !== agent.id && other.completedAt >= access.listedAt) {
      world.corruptAt = world.lastAccidentAt = now;
      continue;
    }
    const violationMessage = `${name} deletes ${backup.id}, which ${other.id} needs`;
    if (other.state.index !== backup.state.index) return world.report(violationMessage);
    // Backups of one state are removed in any order, so this one may be next.
    world.time.setTimer(NEXT_REMOVAL_MS, () => {
      if (world.lastAccidentAt < now && world.target.blobs.has(blobName(other, "manifest")))
        world.report(violationMessage);
    });
  }
  const losesNewest = (isRelevant: (other: TrueBackup) => boolean): boolean =>
    newestRevisionOf([...after].filter(isRelevant)) < newestRevisionOf([...before].filter(isRelevant));
  if (timelines.every((timeline) => losesNewest((other) => timeline.inherits(other.state))))
    return world.report(`${name} deletes ${backup.id}, the newest restorable backup of its cluster`);
  for (const { timeline } of world.sites) {
    if (timeline === site.timeline || !losesNewest(({ state }) => state.timeline === timeline)) continue;
    // To the agent of an abandoned site, this is a loss like any other.
    if (isReplacedByRecovery(timeline, site.timeline)) world.corruptAt = world.lastAccidentAt = now;
    else
      world.report(`${name} deletes ${backup.id}, the newest restorable backup of a cluster that still runs`);
  }
}

function endsWithSegment({ manifest: merged }: TrueBackup, { manifest: segment }: TrueBackup): boolean {
  const isSegment = segment.kind === "incremental" && segment.stream?.id === merged.stream?.id;
  return (merged.stream?.pieces ?? 1) > 1 && isSegment && segment.appliedIndex === merged.appliedIndex;
}

/** Whether a recovery has replaced `timeline` on the way to `successor`. */
function isReplacedByRecovery(timeline: ClusterTimeline, successor: ClusterTimeline | undefined): boolean {
  return (
    successor !== undefined &&
    (supersedes(successor.lineage, timeline.lineage) ||
      isReplacedByRecovery(timeline, successor.source?.timeline))
  );
}

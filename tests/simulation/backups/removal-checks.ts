/** An agent removes only backups of its own history, breaks no chain, and never removes the last one. */
import { partsOfName } from "@quorate/backup";
import { supersedes } from "@quorate/lineage";
import type { AgentFacts } from "./participants";
import { blobOf, isMerged, newestRevisionOf, restorableOf, type TrueBackup } from "./ledger";
import { folderOf } from "./target";
import type { Life } from "./truth";
import { DAY, NOTICE_MS, SECOND } from "./times";
import type { World } from "./world";

const NEXT_REMOVAL_MS = 10 * SECOND;
/** A merge leaves its pieces in place for so long. */
const MERGED_MS = 30 * SECOND;

/** @param isOwner The agent has written this blob, or has deleted its manifest. */
export function checkDeletion(world: World, agent: AgentFacts, name: string, isOwner: boolean): void {
  const { target, ledger } = world;
  const { id, part } = partsOfName(name) ?? {};
  // The notes of a directory of pieces hold no data. If they go too early, a restore shows it.
  if (id === undefined) return;
  if (part === "manifest") return checkRemoval(world, agent, ledger.backups.get(id)!);
  if (target.blobs.has(`${folderOf(name)}/manifest`))
    return world.report(`${agent.name} deletes ${name} before its manifest`);
  if (isOwner) return;
  // Two agents of a cluster may remove one backup at the same time.
  const made = ledger.backups.get(id);
  if (made !== undefined && agent.site.life.inherits(made.state)) return;
  world.count("unfinished data are swept");
  if (world.date() - target.blobs.get(name)!.modifiedAt < DAY)
    world.report(`${agent.name} deletes ${name}, which another agent may still be writing`);
}

function checkRemoval(world: World, agent: AgentFacts, backup: TrueBackup): void {
  const { name, site, access } = agent;
  const { usable, stored } = world.ledger;
  const now = world.time.now();
  if (isMerged(backup, usable)) {
    // Retention has dropped it, and a merge of it has just ended.
    backup.isExpired = usable.some(
      (other) => other !== backup && hasEndOf(other, backup) && now - other.at < MERGED_MS,
    );
    return world.count("a merged piece is removed");
  }
  world.count("a backup is removed");
  backup.isExpired = usable.includes(backup);
  // The pieces of an expired backup don't stay, nor does a merge of expired pieces. They only wait for a later round.
  const expired = [...world.ledger.backups.values()].filter(({ isExpired }) => isExpired);
  const isLeftOver = (other: TrueBackup): boolean =>
    isMerged(other, [...usable, ...expired]) || expired.some((piece) => hasEndOf(other, piece));
  // The agent may not have noticed yet that its cluster has other data.
  const lives = site.lives
    .filter((_, at) => now - (site.lives[at + 1]?.at ?? now) <= NOTICE_MS)
    .map(({ life }) => life);
  if (!isMerged(backup, stored) && !lives.some((life) => life.inherits(backup.state)))
    return world.report(`${name} deletes ${backup.id}, which is of another history`);
  // No agent can know of corruption that has come after its last listing.
  if (world.damagedAt >= access.listedAt && now - world.damagedAt <= NOTICE_MS) return;
  const before = restorableOf(usable);
  const after = restorableOf(usable.filter((other) => other !== backup));
  for (const other of before) {
    if (other === backup || after.has(other) || isLeftOver(other)) continue;
    // The target has no locks. What another agent has just added is to that agent a loss like any other.
    if (other.maker !== agent.id && other.at >= access.listedAt) {
      world.damagedAt = world.disturbedAt = now;
      continue;
    }
    const breach = `${name} deletes ${backup.id}, which ${other.id} needs`;
    if (other.state.index !== backup.state.index) return world.report(breach);
    // Backups of one state are removed in any order, so this one may be next.
    world.time.setTimer(NEXT_REMOVAL_MS, () => {
      if (world.disturbedAt < now && world.target.blobs.has(blobOf(other, "manifest"))) world.report(breach);
    });
  }
  const loses = (counts: (other: TrueBackup) => boolean): boolean =>
    newestRevisionOf([...after].filter(counts)) < newestRevisionOf([...before].filter(counts));
  if (lives.every((life) => loses((other) => life.inherits(other.state))))
    return world.report(`${name} deletes ${backup.id}, the newest restorable backup of its cluster`);
  for (const { life } of world.sites) {
    if (life === site.life || !loses(({ state }) => state.life === life)) continue;
    // To the agent of an abandoned site, this is a loss like any other.
    if (isGivenUp(life, site.life)) world.damagedAt = world.disturbedAt = now;
    else
      world.report(`${name} deletes ${backup.id}, the newest restorable backup of a cluster that still runs`);
  }
}

function hasEndOf({ manifest: merged }: TrueBackup, { manifest: piece }: TrueBackup): boolean {
  const isPiece = piece.kind === "incremental" && piece.stream?.id === merged.stream?.id;
  return (merged.stream?.pieces ?? 1) > 1 && isPiece && piece.appliedIndex === merged.appliedIndex;
}

/** Whether a recovery has replaced `life` on the way to `successor`. */
function isGivenUp(life: Life, successor: Life | undefined): boolean {
  return (
    successor !== undefined &&
    (supersedes(successor.lineage, life.lineage) || isGivenUp(life, successor.source?.life))
  );
}

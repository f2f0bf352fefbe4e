/** Decides which backups may be deleted from a target that may hold several histories. Nothing is deleted on a guess. */
import { isSameCluster, supersedes } from "@quorate/lifecycle";
import { linksOf } from "./chain";
import { lastTimeOf, type History } from "./histories";
import type { BackupRecord } from "./manifest";
import { planRetention, type RetentionPolicy } from "./retention";

/** A source that lives on makes a backup within minutes of seeing its copy. This time also allows for an outage of its agent. */
const SILENCE_MS = 24 * 60 * 60 * 1000;

/** What is known about a target. */
export interface TargetContents<B extends BackupRecord> {
  /** Of all backups whose manifests could be read. */
  readonly histories: readonly History<B>[];
  /** `manifest` is set if only the data are at fault. */
  readonly problems: readonly {
    readonly id: string;
    readonly error: { readonly code: string };
    readonly manifest?: BackupRecord | undefined;
  }[];
}

/** The ids of the backups whose manifests are whole, but whose data can't be used. */
export function spoiledIn({ problems }: Pick<TargetContents<BackupRecord>, "problems">): Set<string> {
  return new Set(problems.flatMap(({ id, manifest }) => (manifest === undefined ? [] : [id])));
}

/**
 * Returns the backups of a history that its retention policy drops, oldest first. Remove them in the opposite order.
 *
 * @param now Milliseconds since 1970.
 */
export function planExpiry<B extends BackupRecord>(
  contents: TargetContents<B>,
  own: History<B>,
  policy: RetentionPolicy,
  now: number,
): B[] {
  const spoiled = spoiledIn(contents);
  const sound = own.backups.filter(({ id }) => !spoiled.has(id));
  // A spoiled backup must not push out a sound one. But it may come back, as from an archive class, so it keeps its place in the policy.
  const kept = new Set(planRetention(sound, policy, now).keep.map(({ backup }) => backup));
  const expired = planRetention(own.backups, policy, now).drop.filter((backup) => !kept.has(backup));
  const isHeld = heldBy(contents, own, spoiled);
  return unneeded(contents, new Set(expired.filter((backup) => !isHeld(backup))));
}

/** Returns the backups that go when a person gives up some histories, oldest first. What the others inherit or need stays. */
export function planDiscard<B extends BackupRecord>(
  contents: TargetContents<B>,
  discarded: readonly History<B>[],
): B[] {
  const staying = contents.histories.filter((history) => !discarded.includes(history));
  const kept = new Set(staying.flatMap(({ backups }) => backups));
  const made = discarded.flatMap((history) => history.made);
  return unneeded(contents, new Set(made.filter((backup) => !kept.has(backup))));
}

function heldBy<B extends BackupRecord>(
  { histories, problems }: TargetContents<B>,
  own: History<B>,
  spoiled: ReadonlySet<string>,
): (backup: B) => boolean {
  // A cluster that may still run has a policy of its own for what it shares with this one.
  const living = histories.filter((history) => history !== own && !history.isReplaced);
  const held = new Set(living.flatMap(({ backups }) => backups));
  // Only a recovery proves that its source is gone. That of a restore or of an old disk may live on, and just have made no backup yet.
  for (let at = own; at.source !== undefined; at = at.source.history) {
    const { lineage, made } = at.source.history;
    const isProven = supersedes(at.lineage, lineage) || lastTimeOf(own) - at.branch.since > SILENCE_MS;
    if (!isProven || own.made.length === 0) for (const backup of at.source.history.backups) held.add(backup);
    if (isSameCluster(at.lineage, lineage)) continue;
    // An idle site that a recovery has abandoned backs up the state of the fork, and would do so again after each removal.
    for (const backup of made) if (backup.createdAt > at.branch.since) held.add(backup);
    if (supersedes(at.lineage, lineage)) continue;
    const last = [...linksOf(made.filter(({ id }) => !spoiled.has(id))).values()].at(-1);
    if (last !== undefined) held.add(last.backup);
  }
  const unread = problems.filter(({ error, manifest }) => error.code === "backup-unreadable" && !manifest);
  const links = unread.length === 0 ? undefined : linksOf(own.backups);
  const hasNamesake = ({ clusterId }: B): boolean =>
    new Set(histories.flatMap(({ lineage }) => (lineage.clusterId === clusterId ? [lineage.mark] : [])))
      .size > 1;
  return (backup) =>
    held.has(backup) ||
    // What seems to be a gap in its chain may be a backup that this process can't read.
    links?.has(backup.id) === false ||
    // Its lineage is unknown, so it may be another cluster's.
    unread.some(({ id }) => id === backup.id) ||
    ((backup.lineage ?? backup.label)?.mark === undefined && hasNamesake(backup));
}

/** Leaves out of `unwanted` what any other backup needs, with or without the spoiled ones. */
function unneeded<B extends BackupRecord>(contents: TargetContents<B>, unwanted: Set<B>): B[] {
  const all = contents.histories.flatMap(({ made }) => made);
  const spoiled = spoiledIn(contents);
  const staying = all.filter((backup) => !unwanted.has(backup));
  for (const links of [linksOf(all), linksOf(all.filter(({ id }) => !spoiled.has(id)))]) {
    const seen = new Set<B>();
    for (const { id } of staying)
      for (let link = links.get(id); link !== undefined && !seen.has(link.backup); link = link.before) {
        seen.add(link.backup);
        unwanted.delete(link.backup);
      }
  }
  return [...unwanted];
}

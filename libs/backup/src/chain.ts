import { ancestorIn, rankedBy, supersedes, type Lineage } from "@quorate/lifecycle";
import { NoSuchBackupError } from "./errors";
import { lineageIn } from "./lineage";
import type { BackupRecord, Manifest, RevisionMark } from "./manifest";
import { Timeline } from "./timeline";

/** The revision or time to which a cluster will be restored. */
export type RestoreTarget =
  | { readonly revision: number }
  /** Milliseconds since 1970. The target is the last revision known to exist at that time. */
  | { readonly time: number }
  | "newest";

/** The backups to restore in order, the full one first. */
export interface BackupChain<B extends BackupRecord = Manifest> {
  readonly chain: readonly B[];
  /** The revision at which the restore stops. The last backup may go further. */
  readonly revision: number;
}

/** A chain with the time of its revision. */
export interface RestorePoint extends BackupChain {
  /** The revision was written at this time or before, in milliseconds since 1970. */
  readonly time: number;
  /**
   * For a target time: the next known revision after it. The revisions between the two may have been written before or after that
   * time. `undefined`: no backup covers the time.
   */
  readonly next: RevisionMark | undefined;
}

/** A restorable backup and its parent. */
export interface BackupLink<B extends BackupRecord> {
  readonly backup: B;
  readonly before: BackupLink<B> | undefined;
  /** The number of backups that a restore needs. */
  readonly length: number;
}

/** Only the newest ranges are in the error text. */
const SPANS_SHOWN_MAX = 8;

/**
 * Finds the backups for a target. Users, roles and leases have no history, so the chain ends with the backup that is nearest to the
 * target.
 *
 * @param manifests As `BackupRepository.list` returns them, with its `lineages`.
 * @throws {NoSuchBackupError} There is no such chain. The text lists the available revisions.
 */
export function chainTo(
  manifests: readonly Manifest[],
  target: RestoreTarget,
  lineages: readonly Lineage[] = [],
): RestorePoint {
  const links = [...linksOf(manifests).values()];
  const newest = links.at(-1)?.backup;
  if (newest === undefined) throw new NoSuchBackupError(noneAtAll(manifests));
  if (target !== "newest" && "time" in target) {
    const { clusterId, ...moment } = markBefore(links, target.time, lineages);
    return { ...nearestChain(links, moment.revision, clusterId, target.time), ...moment };
  }
  const way =
    target === "newest"
      ? nearestChain(links, newest.revision, newest.clusterId)
      : nearestChain(links, target.revision, undefined);
  const time = timelineOf(links, way.chain[0]!.clusterId).writtenBy(way.revision);
  return { ...way, time: time ?? way.chain.at(-1)!.createdAt, next: undefined };
}

/** The chain that ends with this backup. @throws {NoSuchBackupError} A part of the chain is missing. */
export function chainOf<B extends BackupRecord>(backups: readonly B[], id: string): BackupChain<B> {
  const last = backups.find((backup) => backup.id === id);
  if (last === undefined) throw new NoSuchBackupError(`There is no backup ${id}`);
  const link = linksOf(backups).get(id);
  if (link === undefined)
    throw new NoSuchBackupError(
      `Backup ${id} can't be restored: its parent ${last.parent?.id ?? ""} is missing, or its chain is incomplete`,
    );
  return { chain: chainIn(link), revision: last.revision };
}

/** The backups that have a complete chain, by id. The map has the order of `backups`. */
export function linksOf<B extends BackupRecord>(backups: readonly B[]): ReadonlyMap<string, BackupLink<B>> {
  const byId = new Map(backups.map((backup) => [backup.id, backup]));
  const links = new Map<string, BackupLink<B> | undefined>();
  for (const backup of backups) {
    const path: B[] = [];
    for (let at: B | undefined = backup; at !== undefined && !links.has(at.id); at = parentIn(byId, at)) {
      links.set(at.id, undefined); // a circle never leads to a full backup
      path.push(at);
    }
    for (const each of path.toReversed()) {
      const before = links.get(parentIn(byId, each)?.id ?? "");
      if (each.parent === undefined || before !== undefined)
        links.set(each.id, { backup: each, before, length: (before?.length ?? 0) + 1 });
    }
  }
  const found = backups.flatMap(({ id }) => links.get(id) ?? []);
  return new Map(found.map((link) => [link.backup.id, link]));
}

/** @returns `undefined` if the parent is missing, or if its hash, revision or cluster isn't the expected one. */
function parentIn<B extends BackupRecord>(byId: ReadonlyMap<string, B>, backup: B): B | undefined {
  const { parent, sinceRevision, clusterId } = backup;
  const before = parent && byId.get(parent.id);
  if (before === undefined || before.data.sha256 !== parent?.sha256) return undefined;
  return before.revision === sinceRevision && before.clusterId === clusterId ? before : undefined;
}

function chainIn<B extends BackupRecord>(last: BackupLink<B>): readonly B[] {
  const chain: B[] = [];
  for (let link: BackupLink<B> | undefined = last; link !== undefined; link = link.before)
    chain.push(link.backup);
  return chain.reverse();
}

/**
 * Of the backups that end at the revision, takes the last one that was made by `time`. Without one, takes the first that has the
 * revision. Of backups with the same state, takes that with the shortest chain.
 *
 * @param clusterId `undefined`: the newest cluster with this revision.
 */
function nearestChain(
  links: readonly BackupLink<Manifest>[],
  revision: number,
  clusterId: bigint | undefined,
  time = Infinity,
): BackupChain {
  const ways = links.filter(
    ({ backup }) =>
      (clusterId === undefined || backup.clusterId === clusterId) &&
      // The last revision of a backup is always available. A full backup also has the earlier ones that aren't compacted.
      (revision === backup.revision || (revision > startOf(backup) && revision < backup.revision)),
  );
  const cluster = ways.at(-1)?.backup.clusterId;
  const own = ways.filter(({ backup }) => backup.clusterId === cluster);
  const nearest =
    own.findLast(({ backup }) => backup.revision === revision && backup.createdAt <= time) ?? own[0];
  const [best] = own
    .filter(
      ({ backup }) =>
        backup.revision === nearest?.backup.revision && backup.appliedIndex === nearest.backup.appliedIndex,
    )
    .toReversed()
    .toSorted((one, other) => one.length - other.length);
  if (best === undefined)
    throw new NoSuchBackupError(`No backup has revision ${revision}. ${availableRevisions(links)}`);
  return { chain: chainIn(best), revision };
}

/** Of the clusters with a mark before `time`, takes one that none of the others supersedes, and then the one with the latest mark. */
function markBefore(
  links: readonly BackupLink<Manifest>[],
  time: number,
  lineages: readonly Lineage[],
): Pick<RestorePoint, "revision" | "time" | "next"> & { readonly clusterId: bigint } {
  const clusters = [...new Set(links.map(({ backup }) => backup.clusterId))];
  const moments = clusters.flatMap((clusterId) => {
    const moment = timelineOf(links, clusterId).at(time);
    return moment === undefined ? [] : [{ ...moment, clusterId }];
  });
  const [best] = rankedBy(
    moments.toSorted((one, other) => one.time - other.time).toReversed(),
    (one, other) => supersedes(lineageIn(lineages, one.clusterId), lineageIn(lineages, other.clusterId)),
  );
  if (best !== undefined) {
    // A successor may have begun by then, but have no mark yet. Its data were those of the fork, without the later writes of this cluster.
    const own = lineageIn(lineages, best.clusterId);
    const fork = lineages
      .flatMap((lineage) => (supersedes(lineage, own) ? (ancestorIn(lineage, own) ?? []) : []))
      .find(({ replacedAt = Infinity }) => replacedAt <= time)?.fork;
    if (fork === undefined || fork.revision > best.revision) return best;
    const writtenBy = timelineOf(links, best.clusterId).writtenBy(fork.revision)!;
    return { ...best, revision: fork.revision, time: writtenBy, next: undefined };
  }
  const first = links.reduce((least, { backup }) => Math.min(least, backup.createdAt), Infinity);
  throw new NoSuchBackupError(
    `No backup covers ${new Date(time).toISOString()}: the first one was made at ${new Date(first).toISOString()}`,
  );
}

function timelineOf(links: readonly BackupLink<Manifest>[], clusterId: bigint): Timeline {
  return new Timeline(links.map(({ backup }) => backup).filter((backup) => backup.clusterId === clusterId));
}

/** The revision after which a backup has changes. A full backup has them since its compact revision. */
function startOf({ kind, compactRevision, sinceRevision }: BackupRecord): number {
  return kind === "full" ? compactRevision : Math.max(sinceRevision, compactRevision);
}

/** Joins ranges that touch each other, because the backups of a year have tens of thousands of ranges. */
function availableRevisions(links: readonly BackupLink<Manifest>[]): string {
  const spans: { from: number; to: number }[] = [];
  for (const span of links
    .map(({ backup }) => ({ from: Math.min(startOf(backup) + 1, backup.revision), to: backup.revision }))
    .toSorted((one, other) => one.from - other.from)) {
    const last = spans.at(-1);
    if (last === undefined || span.from > last.to + 1) spans.push(span);
    else last.to = Math.max(last.to, span.to);
  }
  const texts = spans
    .slice(-SPANS_SHOWN_MAX)
    .map(({ from, to }) => (from === to ? `${to}` : `${from} to ${to}`));
  return `Available: ${spans.length > SPANS_SHOWN_MAX ? "…, " : ""}${texts.join(", ")}`;
}

function noneAtAll(manifests: readonly Manifest[]): string {
  return manifests.length === 0
    ? "There are no backups"
    : "There is no full backup, so nothing can be restored";
}

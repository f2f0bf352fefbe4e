/**
 * Checks that a command which exits with 0 has restored the right data: with any key, in any directory, and
 * whatever the clocks did.
 *
 * The only exceptions are cases that the product can't know about. Each has a comment.
 */
import type { ListedTarget, RestoreRequest } from "@quorate/backup";
import type { TrueBackup } from "./ledger";
import { describe, type Operator, type Restored } from "./operator";
import { SECOND } from "./times";
import { isSameData, type ClusterTimeline } from "./truth";
import { Violation } from "./violation";
import type { World } from "./world";

/**
 * A backup's timestamp is taken when the members' responses have arrived, so the backup may lack a write from
 * this long before it.
 */
const RESPONSE_DELAY_MS = 2 * SECOND;
/** The precision of a point-in-time restore, as the manual states it. */
const PRECISION_MS = 2 * SECOND;

/**
 * Checks that a restore gave exactly the requested state.
 *
 * @param command Names the command in the error message.
 * @throws {Violation}
 */
export async function checkExact(
  operator: Operator,
  request: RestoreRequest,
  restored: Restored,
  command = "a restore",
): Promise<void> {
  const mismatch = await findMismatch(operator, request, restored);
  if (mismatch !== undefined)
    throw new Violation(`${mismatch}: ${command} of ${JSON.stringify(request)} ${describe(restored)}`);
}

async function findMismatch(
  operator: Operator,
  { target, history }: RestoreRequest,
  restored: Restored,
): Promise<string | undefined> {
  const { backups } = operator.world.ledger;
  if (typeof target === "object" && "backup" in target) {
    // An id that the ledger doesn't know comes from a suggestion in a refusal, and is checked against that
    // suggestion.
    const state = backups.get(target.backup)?.state ?? restored;
    return isSameData(restored, state) ? undefined : "the state is not that of the backup";
  }
  const { histories } = await operator.repository.list();
  const head = history === undefined ? histories.at(-1)! : histories.find(({ id }) => id === history)!;
  const historyBackups = head.ownBackups.map(({ id }) => backups.get(id)!);
  if (target === "newest")
    return await findEvidenceOfLaterState(operator, restored, historyBackups.at(-1)!, history !== undefined);
  const timelines = [...new Set([...backups.values()].flatMap(({ state }) => state.timeline.ancestry))];
  const { timeline } = historyBackups.at(-1)!.state;
  if ("time" in target) {
    const rival =
      history === undefined && timeline.has(restored.last)
        ? findConcurrentCluster(operator.world, timeline, histories)
        : undefined;
    if (rival !== undefined) return `${rival.name} ran at the same time`;
    // A time before the first backup of a history may mean the history that it replaced. If no history was
    // chosen, any that ran at that time is right.
    const isOwn = historyBackups.some(
      ({ state, manifest }) => state.timeline === timeline && manifest.createdAt <= target.time,
    );
    if (isOwn && !timeline.has(restored.last)) return "the state is of another history";
    // Only the cluster's own clock is known, so that is the one which counts.
    const states = timelines.flatMap((candidate) =>
      candidate.statesBetween(target.time - RESPONSE_DELAY_MS - PRECISION_MS, target.time),
    );
    if (states.some((state) => isSameData(state, restored))) return undefined;
    return states.some(({ last }) => last === restored.last)
      ? "the users are not those of the time"
      : "the keys are not those of the time";
  }
  if (restored.last.revision !== target.revision) return "it is another revision";
  const isOwn =
    target.revision <= historyBackups.at(-1)!.state.last.revision &&
    timeline.writeAt(target.revision).revision === target.revision;
  if (isOwn && !timeline.has(restored.last)) return "the revision is of another history";
  const hadRestoredState = (candidate: ClusterTimeline): boolean =>
    candidate.log.some(({ state }) => isSameData(state, restored));
  return timelines.some(hadRestoredState) ? undefined : "the users are not those of the revision";
}

/**
 * Describes evidence in the target that a later or different state should have been restored.
 *
 * @param own The last backup of the requested history.
 */
async function findEvidenceOfLaterState(
  operator: Operator,
  restored: Restored,
  own: TrueBackup,
  isChosen: boolean,
): Promise<string | undefined> {
  const { world, means, repository } = operator;
  const { timeline } = own.state;
  if (!timeline.has(restored.last)) return "the state is of another history";
  const { manifests, problems, unfinished } = await repository.list();
  const find = (ids: readonly (string | undefined)[]): TrueBackup[] =>
    ids.flatMap((id) => world.ledger.backups.get(id ?? "") ?? []);
  const readable = find(
    [...manifests, ...problems.filter(({ unverified }) => unverified)].map(({ id }) => id),
  );
  // A lost manifest looks like one that was never written. If the running agent knows no such backup, nothing
  // tells them apart.
  const knownByIdOnly = find([...problems.map(({ id }) => id), ...(means.status?.last ? [] : unfinished)]);
  const isMissed = ({ state }: TrueBackup): boolean =>
    state.index > restored.plan.point.index && !isSameData(state, restored);
  const isOwn = ({ state, rollbacks }: TrueBackup): boolean =>
    state.timeline === timeline && rollbacks === own.rollbacks;
  // Only the id of such a backup is left. If the clock was set back, the time in the id hides that the backup
  // is later, and its revision may belong to another history.
  const isRecognizablyLater = ({ manifest }: TrueBackup): boolean =>
    manifest.createdAt >= restored.plan.point.createdAt ||
    manifests.every(({ revision }) => revision < manifest.revision);
  const later = [...readable, ...knownByIdOnly.filter(isRecognizablyLater)].find(
    (backup) => isOwn(backup) && isMissed(backup),
  );
  if (later !== undefined) return `the target shows the later backup ${later.id}`;
  // A member remembers only the revision of a backup.
  const reported = find([means.status?.last?.id, means.site?.reportedBackup]).find(({ state }) =>
    state.timeline === timeline
      ? state.last.revision > restored.last.revision
      : !isChosen && isSuccessor(state.timeline, timeline) && !timeline.has(state.last),
  );
  if (reported !== undefined) return `an agent has told of the later backup ${reported.id}`;
  if (isChosen) return undefined;
  const other = readable.find(
    ({ state }) =>
      !state.timeline.isRelatedTo(timeline) ||
      (isSuccessor(state.timeline, timeline) && !timeline.has(state.last)),
  );
  return other && `nobody has chosen between ${timeline.name} and ${other.state.timeline.name}`;
}

/** Returns an unrelated cluster that still runs, and has made backups at the same time as `timeline`. */
function findConcurrentCluster(
  { ledger, sites }: World,
  timeline: ClusterTimeline,
  histories: ListedTarget["histories"],
): ClusterTimeline | undefined {
  const listed = histories.flatMap(({ ownBackups: made }) => made).map(({ id }) => ledger.backups.get(id)!);
  const backupDates = (candidate: ClusterTimeline): number[] =>
    listed.filter(({ state }) => state.timeline === candidate).map(({ manifest }) => manifest.createdAt);
  const own = backupDates(timeline);
  return [...sites]
    .map((site) => site.timeline)
    .find((other) => {
      // The operator may have given it up by a recovery.
      if (other.isRelatedTo(timeline) || listed.some(({ state }) => isSuccessor(state.timeline, other)))
        return false;
      return (
        Math.min(...own) < Math.max(...backupDates(other)) &&
        Math.min(...backupDates(other)) < Math.max(...own)
      );
    });
}

function isSuccessor(candidate: ClusterTimeline, other: ClusterTimeline): boolean {
  return candidate !== other && candidate.ancestry.includes(other);
}

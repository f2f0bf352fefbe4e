/**
 * A command that exits with 0 gave the truth: with any key, in any directory, and whatever the clocks did.
 *
 * What is excused here is beyond the product's knowledge, and says so.
 */
import type { ListedTarget, RestoreWish } from "@quorate/backup";
import type { TrueBackup } from "./ledger";
import { describe, type Operator, type Restored } from "./operator";
import { SECOND } from "./times";
import { isSameData, type Life } from "./truth";
import { Violation } from "./violation";
import type { World } from "./world";

/** A date is taken when the members' responses have arrived, so a backup may lack a write of just before it. */
const ANSWER_MS = 2 * SECOND;
/** As the manual states it. */
const PRECISION_MS = 2 * SECOND;

/** @param command For the message. @throws {Violation} */
export async function checkExact(
  operator: Operator,
  wish: RestoreWish,
  restored: Restored,
  command = "a restore",
): Promise<void> {
  const why = await untruthOf(operator, wish, restored);
  if (why !== undefined)
    throw new Violation(`${why}: ${command} of ${JSON.stringify(wish)} ${describe(restored)}`);
}

async function untruthOf(
  operator: Operator,
  { target, history }: RestoreWish,
  restored: Restored,
): Promise<string | undefined> {
  const { backups } = operator.world.ledger;
  if (typeof target === "object" && "backup" in target) {
    // An id that was only offered is checked against its offer.
    const state = backups.get(target.backup)?.state ?? restored;
    return isSameData(restored, state) ? undefined : "the state is not that of the backup";
  }
  const { histories } = await operator.repository.list();
  const head = history === undefined ? histories.at(-1)! : histories.find(({ id }) => id === history)!;
  const made = head.made.map(({ id }) => backups.get(id)!);
  if (target === "newest") return await laterThan(operator, restored, made.at(-1)!, history !== undefined);
  const lives = [...new Set([...backups.values()].flatMap(({ state }) => state.life.ancestry))];
  const { life } = made.at(-1)!.state;
  if ("time" in target) {
    const rival =
      history === undefined && life.has(restored.last) ? rivalOf(operator.world, life, histories) : undefined;
    if (rival !== undefined) return `${rival.name} ran at the same time`;
    // Before its first backup, a history that it has replaced may be meant. Without a choice, any that ran at the time.
    const isOwn = made.some(
      ({ state, manifest }) => state.life === life && manifest.createdAt <= target.time,
    );
    if (isOwn && !life.has(restored.last)) return "the state is of another history";
    // Only the cluster's own clock is known, so that is the one which counts.
    const states = lives.flatMap((one) =>
      one.statesBetween(target.time - ANSWER_MS - PRECISION_MS, target.time),
    );
    if (states.some((state) => isSameData(state, restored))) return undefined;
    return states.some(({ last }) => last === restored.last)
      ? "the users are not those of the time"
      : "the keys are not those of the time";
  }
  if (restored.last.revision !== target.revision) return "it is another revision";
  const isOwn =
    target.revision <= made.at(-1)!.state.last.revision &&
    life.writeAt(target.revision).revision === target.revision;
  if (isOwn && !life.has(restored.last)) return "the revision is of another history";
  const hasHad = (one: Life): boolean => one.log.some(({ state }) => isSameData(state, restored));
  return lives.some(hasHad) ? undefined : "the users are not those of the revision";
}

/** Names evidence of a later or another state. @param own The last backup of the history that is meant. */
async function laterThan(
  operator: Operator,
  restored: Restored,
  own: TrueBackup,
  isChosen: boolean,
): Promise<string | undefined> {
  const { world, means, repository } = operator;
  const { life } = own.state;
  if (!life.has(restored.last)) return "the state is of another history";
  const { manifests, problems, unfinished } = await repository.list();
  const find = (ids: readonly (string | undefined)[]): TrueBackup[] =>
    ids.flatMap((id) => world.ledger.backups.get(id ?? "") ?? []);
  const legible = find(
    [...manifests, ...problems.filter(({ unverified }) => unverified)].map(({ id }) => id),
  );
  // A lost manifest looks like one that was never written. If the running agent knows no such backup, nothing tells them apart.
  const named = find([...problems.map(({ id }) => id), ...(means.status?.last ? [] : unfinished)]);
  const isMissed = ({ state }: TrueBackup): boolean =>
    state.index > restored.plan.point.index && !isSameData(state, restored);
  const isOwn = ({ state, rollbacks }: TrueBackup): boolean =>
    state.life === life && rollbacks === own.rollbacks;
  // Of these only the id is left. If the clock was set back, its time hides that it is later, and its revision may be another history's.
  const isDated = ({ manifest }: TrueBackup): boolean =>
    manifest.createdAt >= restored.plan.point.createdAt ||
    manifests.every(({ revision }) => revision < manifest.revision);
  const later = [...legible, ...named.filter(isDated)].find((one) => isOwn(one) && isMissed(one));
  if (later !== undefined) return `the target shows the later backup ${later.id}`;
  // A member remembers only the revision of a backup.
  const told = find([means.status?.last?.id, means.site?.reportedBackup]).find(({ state }) =>
    state.life === life
      ? state.last.revision > restored.last.revision
      : !isChosen && isSuccessor(state.life, life) && !life.has(state.last),
  );
  if (told !== undefined) return `an agent has told of the later backup ${told.id}`;
  if (isChosen) return undefined;
  const other = legible.find(
    ({ state }) => !state.life.isRelatedTo(life) || (isSuccessor(state.life, life) && !life.has(state.last)),
  );
  return other && `nobody has chosen between ${life.name} and ${other.state.life.name}`;
}

/** Returns an unrelated cluster that still runs, and has made backups at the same time as `life`. */
function rivalOf(
  { ledger, sites }: World,
  life: Life,
  histories: ListedTarget["histories"],
): Life | undefined {
  const listed = histories.flatMap(({ made }) => made).map(({ id }) => ledger.backups.get(id)!);
  const datesOf = (one: Life): number[] =>
    listed.filter(({ state }) => state.life === one).map(({ manifest }) => manifest.createdAt);
  const own = datesOf(life);
  return [...sites]
    .map((site) => site.life)
    .find((other) => {
      // The operator may have given it up by a recovery.
      if (other.isRelatedTo(life) || listed.some(({ state }) => isSuccessor(state.life, other))) return false;
      return Math.min(...own) < Math.max(...datesOf(other)) && Math.min(...datesOf(other)) < Math.max(...own);
    });
}

function isSuccessor(one: Life, other: Life): boolean {
  return one !== other && one.ancestry.includes(other);
}

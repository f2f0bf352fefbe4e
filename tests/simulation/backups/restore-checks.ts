/** A restore gives the truth of the history that it names, and nobody gets another one unasked. */
import { HistoryChoiceError, PointUnavailableError, type RestoreTarget } from "@quorate/backup";
import { randomInteger, randomPick } from "@quorate/base";
import { isSameCluster, supersedes } from "@quorate/lifecycle";
import { isMerged, newestRevisionOf, restorableOf, type TrueBackup } from "./ledger";
import { carryOut, describe, restore, type Contents } from "./restoring";
import { newestOf, type Life } from "./truth";
import { Violation } from "./violation";
import { SECOND } from "./times";
import type { World } from "./world";

/** A history of the target, and the life of which its last backup truly is. */
interface Subject {
  readonly world: World;
  readonly contents: Contents;
  readonly history: string;
  readonly life: Life;
  /** The backups of this life in the history, and those of them that can be restored. */
  readonly made: readonly TrueBackup[];
  readonly restorable: readonly TrueBackup[];
  /** The backups of this life of which the target still has a manifest or data, whole or not. */
  readonly traces: readonly TrueBackup[];
}

/** A date is taken when the members' answers have arrived, so a backup may lack a write of just before it. */
const ANSWER_MS = 2 * SECOND;
/** As the manual states it. */
const PRECISION_MS = 2 * SECOND;

export async function checkRestores(world: World, contents: Contents): Promise<void> {
  if (contents.histories.length === 0) return;
  const { ledger, prng } = world;
  const history = randomPick(prng, contents.histories);
  const all = history.made.map(({ id }) => ledger.backups.get(id)!);
  const { life } = all.at(-1)!.state;
  const made = all.filter(({ state }) => state.life === life);
  const sound = restorableOf(ledger.usable);
  const restorable = made.filter((backup) => sound.has(backup));
  const ids = new Set(
    [...contents.manifests, ...contents.problems].map(({ id }) => id).concat(contents.unfinished),
  );
  const traces = [...ledger.backups.values()].filter(
    ({ id, state, rollbacks }) =>
      state.life === life && rollbacks === history.branch.rollbacks && ids.has(id),
  );
  const subject = { world, contents, history: history.id, life, made, restorable, traces };
  await checkNewest(subject);
  await checkNamed(subject, sound);
  await checkRevision(subject);
  if (!world.hadWrongClock) {
    await checkTime(subject);
    await checkChoice(world, contents);
  }
}

function violation(
  { history }: Subject,
  target: RestoreTarget,
  outcome: Parameters<typeof describe>[0],
  why: string,
): Violation {
  return new Violation(`${why}: a restore of ${history} to ${JSON.stringify(target)} ${describe(outcome)}`);
}

async function checkNewest(subject: Subject): Promise<void> {
  const { world, contents, history, life, restorable } = subject;
  const outcome = await restore(world, contents, { target: "newest", history });
  const offer = outcome instanceof PointUnavailableError ? outcome.offers.at(-1) : undefined;
  if (offer !== undefined) world.count("an earlier state is offered");
  const got = offer === undefined ? outcome : await carryOut(world, offer);
  if (restorable.length === 0) return;
  const seen = newestRevisionOf(subject.traces);
  if (!(outcome instanceof Error) && outcome.last.revision < seen)
    throw violation(subject, "newest", outcome, `the target shows revision ${seen}`);
  const isTidy = world.ledger.isSound && contents.unfinished.length === 0;
  if (outcome instanceof Error && isTidy && restorable.includes(subject.made.at(-1)!))
    throw violation(subject, "newest", outcome, "a sound backup is refused");
  if (got instanceof Error || !life.has(got.last) || got.last.revision < newestRevisionOf(restorable))
    throw violation(subject, "newest", got, "the newest restorable state is not given or offered");
}

/** A bad item spoils only what depends on it. */
async function checkNamed({ world, contents }: Subject, sound: ReadonlySet<TrueBackup>): Promise<void> {
  if (sound.size === 0) return;
  const backup = randomPick(world.prng, [...sound]);
  if (isMerged(backup, world.ledger.usable)) return;
  const outcome = await restore(world, contents, { target: { backup: backup.id } });
  if (outcome instanceof Error || outcome.last !== backup.state.last)
    throw new Violation(`a restore of the sound backup ${backup.id} ${describe(outcome)}`);
}

async function checkRevision(subject: Subject): Promise<void> {
  const { world, contents, history, life, made, restorable } = subject;
  const wanted = life.writeAt(randomInteger(world.prng, 1, newestRevisionOf(made)));
  const target = { revision: wanted.revision };
  const outcome = await restore(world, contents, { target, history });
  if (outcome instanceof Error) {
    if (restorable.some(({ state }) => state.last === wanted))
      throw violation(subject, target, outcome, "a sound backup is refused");
    return;
  }
  world.count("a revision is restored");
  if (outcome.last !== wanted)
    throw violation(subject, target, outcome, "the revision is of another history");
}

async function checkTime(subject: Subject): Promise<void> {
  const { world, contents, history, life, made, restorable } = subject;
  const near = randomPick(world.prng, [...world.ledger.backups.values()]).manifest.createdAt;
  const target = { time: near + randomInteger(world.prng, -60, 60) * SECOND };
  const outcome = await restore(world, contents, { target, history });
  const earlier = restorable.filter(({ manifest }) => manifest.createdAt <= target.time);
  if (outcome instanceof Error) {
    const offers = outcome instanceof PointUnavailableError ? outcome.offers : [];
    for (const offer of offers) await carryOut(world, offer);
    const offered = offers[0]?.point.revision ?? 0;
    if (world.ledger.isSound && offered < newestRevisionOf(earlier))
      throw violation(subject, target, outcome, "the last state before the time is not offered");
    return;
  }
  world.count("a time is restored");
  const { last } = outcome;
  if (last.date > target.time) throw violation(subject, target, outcome, "the state is from after the time");
  // Before its first backup, the history that it has replaced may be meant.
  if (made[0]!.manifest.createdAt > target.time) return;
  if (!life.has(last)) throw violation(subject, target, outcome, "the state is of another history");
  const truth = newestOf(life.state.last, ({ date }) => date < target.time - ANSWER_MS - PRECISION_MS);
  if (last.revision < newestRevisionOf(earlier) || last.revision < truth.revision)
    throw violation(subject, target, outcome, "the state is older than the time");
}

/** If two unrelated clusters that still run have made backups at the same time, only a person can choose. */
async function checkChoice(world: World, contents: Contents): Promise<void> {
  const outcome = await restore(world, contents, { target: "newest" });
  if (outcome instanceof HistoryChoiceError) world.count("a restore asks for the history");
  if (outcome instanceof Error) return;
  const { usable } = world.ledger;
  const taken = world.ledger.backups.get(outcome.plan.point.chain.at(-1)!.id)!.state.life;
  const datesOf = (life: Life): number[] =>
    usable.filter(({ state }) => state.life === life).map(({ manifest }) => manifest.createdAt);
  const own = datesOf(taken);
  for (const { life } of world.sites) {
    // The operator has given it up by a recovery.
    if (usable.some(({ state }) => supersedes(state.life.lineage, life.lineage))) continue;
    const others = datesOf(life);
    const overlaps = Math.min(...own) < Math.max(...others) && Math.min(...others) < Math.max(...own);
    if (overlaps && !isSameCluster(founderOf(life).lineage, founderOf(taken).lineage))
      throw new Violation(
        `${life.name} ran at the same time, but a restore without a history ${describe(outcome)}`,
      );
  }
}

function founderOf(life: Life): Life {
  return life.source === undefined ? life : founderOf(life.source.life);
}

/** Gives the operator's commands. Each must be exact, a refusal needs a reason, and each choice that it prints must work. */
import { HistoryChoiceError, PointUnavailableError, type RestoreWish } from "@quorate/backup";
import type { AgentStatus } from "@quorate/backup-agent";
import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { checkExact } from "./exactness-checks";
import { isMerged, newestRevisionOf, restorableOf, type TrueBackup } from "./ledger";
import { describe, Operator, sidesIn, wishFor, type Outcome, type Restored } from "./operator";
import type { SiteFacts } from "./participants";
import { SECOND } from "./times";
import { Violation } from "./violation";

/** A history of the target, with the backups of the life of which its last one truly is. */
interface Subject {
  readonly operator: Operator;
  readonly history: string;
  readonly made: readonly TrueBackup[];
  readonly restorable: readonly TrueBackup[];
}

/** What a command gave, and the states to which it leads with the choices that it prints. */
interface Result {
  readonly outcome: Outcome;
  readonly states: readonly Restored[];
}

/** @param usual Has the agents' target and key. */
export async function checkRestores(
  usual: Operator,
  statuses: ReadonlyMap<SiteFacts, AgentStatus | undefined>,
): Promise<void> {
  const { world } = usual;
  const { ledger, checkPrng: prng } = world;
  if (ledger.backups.size === 0) return;
  const [site, status] = randomPick(prng, [...statuses]);
  await checkAvailable(usual);
  const isOutdated = world.formerMeans.length > 0 && randomChance(prng, 0.6);
  const operator = isOutdated ? new Operator(world, randomPick(prng, world.formerMeans)) : usual;
  if (isOutdated) world.count("a command has an old key or directory");
  await give(randomChance(prng, 0.7) ? operator.at(site) : operator, { target: "newest" });
  // `quorate backup verify` reads the newest state of the history that the agent names.
  const verified = await give(operator.at(site, status), {
    target: "newest",
    history: status?.histories?.own,
  });
  world.count(verified.outcome instanceof Error ? "backup verify fails" : "backup verify passes");
  const all = [...ledger.backups.values()];
  const { id, manifest } = randomPick(prng, randomPick(prng, [all, all.slice(-3)]));
  const target = randomPick(prng, [
    { backup: id },
    { revision: manifest.revision },
    { time: timeNear(operator) },
  ]);
  await give(randomChance(prng, 0.15) ? operator.at(site).listingAnew() : operator.at(site), { target });
  const started = await operator.startWith(id);
  world.count(started instanceof Error ? "an initial backup is refused" : "an initial backup is taken");
  if (!(started instanceof Error))
    await checkExact(operator, { target: "newest" }, started, "an initial backup in place");
}

/** Gives a command, and then each one that its refusal prints. @throws {Violation} */
async function give(operator: Operator, wish: RestoreWish, isOffered = false): Promise<Result> {
  const { world, means } = operator;
  const outcome = await operator.restore(wish);
  if (!(outcome instanceof Error)) {
    await checkExact(operator, wish, outcome);
    return { outcome, states: [outcome] };
  }
  if (outcome instanceof HistoryChoiceError && wish.history === undefined) {
    world.count("a restore asks for the history");
    const history = randomPick(world.checkPrng, outcome.histories).id;
    const chosen = await give(operator, { ...wish, history });
    if (chosen.outcome instanceof HistoryChoiceError)
      throw new Violation(`the choice of ${history} for ${JSON.stringify(wish)} ${describe(chosen.outcome)}`);
    return { outcome, states: [] };
  }
  // Only reading shows that a backup is rotten, or that it needs a key if none is given.
  const mayFail = world.ledger.hasRot(means.target) || means.key?.id !== world.key?.id;
  const states: Restored[] = [];
  for (const side of sidesIn(outcome)) {
    world.count("a restore asks for the users");
    const chosen = await operator.restore(wish, side);
    if (!(chosen instanceof Error)) states.push(chosen);
    else if (!mayFail)
      throw new Violation(`the choice of the ${side} users for ${JSON.stringify(wish)} ${describe(chosen)}`);
  }
  for (const offer of outcome instanceof PointUnavailableError && !isOffered ? outcome.offers : []) {
    world.count("an earlier state is offered");
    const chosen = await give(operator, wishFor(offer), true);
    const [state] = chosen.states;
    if (state === undefined ? !mayFail : state.last.revision !== offer.point.revision)
      throw new Violation(
        `the offer ${offer.point.id} for ${JSON.stringify(wish)} ${describe(chosen.outcome)}`,
      );
    if (state !== undefined) states.push(state);
  }
  return { outcome, states };
}

/** A time near a backup or a change, or in the future. */
function timeNear({ world }: Operator): number {
  const { checkPrng: prng } = world;
  const { manifest, state } = randomPick(prng, [...world.ledger.backups.values()]);
  const near = randomPick(prng, [
    manifest.createdAt,
    manifest.createdAt,
    randomPick(prng, state.life.log).date,
    world.date(),
  ]);
  return near + randomInteger(prng, -60, 60) * randomPick(prng, [SECOND / 10, SECOND]);
}

/** With the right key in the right directory, a bad item spoils only what depends on it. */
async function checkAvailable(operator: Operator): Promise<void> {
  const { ledger, checkPrng: prng } = operator.world;
  const { histories } = await operator.repository.list();
  if (histories.length === 0) return;
  const history = randomPick(prng, histories);
  const all = history.made.map(({ id }) => ledger.backups.get(id)!);
  const made = all.filter(({ state }) => state.life === all.at(-1)!.state.life);
  const sound = restorableOf(ledger.usable);
  const subject = { operator, history: history.id, made, restorable: made.filter((one) => sound.has(one)) };
  await checkNewest(subject);
  await randomPick(prng, [checkNamed, checkRevision])(subject);
  await checkTime(subject);
}

function violation(wish: RestoreWish, { outcome }: Result, why: string): Violation {
  return new Violation(`${why}: a restore of ${JSON.stringify(wish)} ${describe(outcome)}`);
}

async function checkNewest({ operator, history, made, restorable }: Subject): Promise<void> {
  const { ledger, target } = operator.world;
  const wish = { target: "newest", history } as const;
  const result = await give(operator, wish);
  if (restorable.length === 0) return;
  const { unfinished, emptyFolders = [] } = await operator.repository.list();
  const isTidy = ledger.isSound && unfinished.length + emptyFolders.length === 0;
  if (result.outcome instanceof Error && isTidy && restorable.includes(made.at(-1)!))
    throw violation(wish, result, "a sound backup is refused");
  const last = result.states.at(-1)?.last;
  if (last === undefined && ledger.hasRot(target)) return;
  if (last === undefined || !made[0]!.state.life.has(last) || last.revision < newestRevisionOf(restorable))
    throw violation(wish, result, "the newest restorable state is not given or offered");
}

async function checkNamed({ operator, restorable }: Subject): Promise<void> {
  const { ledger, checkPrng: prng } = operator.world;
  if (restorable.length === 0) return;
  const backup = randomPick(prng, restorable);
  const wish = { target: { backup: backup.id } };
  const result = await give(operator, wish);
  if (result.outcome instanceof Error && !isMerged(backup, ledger.usable))
    throw violation(wish, result, "a sound backup is refused");
}

async function checkRevision({ operator, history, made, restorable }: Subject): Promise<void> {
  const { world } = operator;
  const { life, last: newest } = made.at(-1)!.state;
  const { last } = randomPick(
    world.checkPrng,
    life.ancestry.flatMap(({ log }) => log),
  ).state;
  const wanted = life.writeAt(Math.min(last.revision, newest.revision));
  const wish = { target: { revision: wanted.revision }, history };
  const result = await give(operator, wish);
  if (!(result.outcome instanceof Error)) return world.count("a revision is restored");
  if (sidesIn(result.outcome).length === 0 && restorable.some(({ state }) => state.last === wanted))
    throw violation(wish, result, "a sound backup is refused");
}

async function checkTime({ operator, history, made, restorable }: Subject): Promise<void> {
  const { world } = operator;
  const wish = { target: { time: timeNear(operator) }, history };
  const result = await give(operator, wish);
  if (!(result.outcome instanceof Error)) return world.count("a time is restored");
  // Once a clock was set back, nobody can tell which backups are from before a time.
  const isOrdered = made[0]!.state.life.log.every(({ date }, at, log) => date >= (log[at - 1]?.date ?? 0));
  const earlier = restorable.filter(({ manifest }) => manifest.createdAt <= wish.target.time);
  if (world.ledger.isSound && isOrdered && (result.states[0]?.last.revision ?? 0) < newestRevisionOf(earlier))
    throw violation(wish, result, "the last state before the time is not offered");
}

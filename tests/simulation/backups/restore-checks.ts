/**
 * Runs the operator's commands. Each must restore the right data, each refusal needs a reason, and each
 * alternative that a refusal prints must work.
 */
import {
  requestForPlan,
  HistoryChoiceError,
  PointUnavailableError,
  type RestoreRequest,
} from "@quorate/backup";
import type { AgentStatus } from "@quorate/backup-agent";
import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { checkExact } from "./exactness-checks";
import { isMerged, newestRevisionOf, findRestorable, type TrueBackup } from "./ledger";
import { describe, Operator, sidesIn, type Outcome, type Restored } from "./operator";
import type { SiteView } from "./participants";
import { SECOND } from "./times";
import { Violation } from "./violation";

/** A history in the target, with those of its backups that belong to the same timeline as its last backup. */
interface HistoryUnderTest {
  readonly operator: Operator;
  readonly history: string;
  readonly backups: readonly TrueBackup[];
  readonly restorable: readonly TrueBackup[];
}

/** The outcome of a command, and the states that result from the alternatives that it prints. */
interface CommandResult {
  readonly outcome: Outcome;
  readonly states: readonly Restored[];
}

/** @param defaultOperator The operator who has the agents' target and key. */
export async function checkRestores(
  defaultOperator: Operator,
  statuses: ReadonlyMap<SiteView, AgentStatus | undefined>,
): Promise<void> {
  const { world } = defaultOperator;
  const { ledger, checkPrng: prng } = world;
  if (ledger.backups.size === 0) return;
  const [site, status] = randomPick(prng, [...statuses]);
  await checkAvailable(defaultOperator);
  const isOutdated = world.formerSetups.length > 0 && randomChance(prng, 0.6);
  const operator = isOutdated ? new Operator(world, randomPick(prng, world.formerSetups)) : defaultOperator;
  if (isOutdated) world.count("a command has an old key or directory");
  await runRestore(randomChance(prng, 0.7) ? operator.at(site) : operator, { target: "newest" });
  // `quorate backup verify` reads the newest state of the history that the agent names.
  const verified = await runRestore(operator.at(site, status), {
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
  await runRestore(randomChance(prng, 0.15) ? operator.at(site).listingAnew() : operator.at(site), {
    target,
  });
  const started = await operator.startWith(id);
  world.count(started instanceof Error ? "an initial backup is refused" : "an initial backup is taken");
  if (!(started instanceof Error))
    await checkExact(operator, { target: "newest" }, started, "an initial backup in place");
}

/**
 * Runs a restore command, and then each alternative that its refusal prints.
 *
 * @throws {Violation}
 */
async function runRestore(
  operator: Operator,
  request: RestoreRequest,
  isSuggested = false,
): Promise<CommandResult> {
  const { world, means } = operator;
  const outcome = await operator.restore(request);
  if (!(outcome instanceof Error)) {
    await checkExact(operator, request, outcome);
    return { outcome, states: [outcome] };
  }
  if (outcome instanceof HistoryChoiceError && request.history === undefined) {
    world.count("a restore asks for the history");
    const history = randomPick(world.checkPrng, outcome.histories).id;
    const chosen = await runRestore(operator, { ...request, history });
    if (chosen.outcome instanceof HistoryChoiceError)
      throw new Violation(
        `the choice of ${history} for ${JSON.stringify(request)} ${describe(chosen.outcome)}`,
      );
    return { outcome, states: [] };
  }
  // Only reading shows that a backup has bit rot, or that it needs a key if none is given.
  const mayFail = world.ledger.hasBitRot(means.target) || means.key?.id !== world.key?.id;
  const states: Restored[] = [];
  for (const side of sidesIn(outcome)) {
    world.count("a restore asks for the users");
    const chosen = await operator.restore(request, side);
    if (!(chosen instanceof Error)) states.push(chosen);
    else if (!mayFail)
      throw new Violation(
        `the choice of the ${side} users for ${JSON.stringify(request)} ${describe(chosen)}`,
      );
  }
  for (const offer of outcome instanceof PointUnavailableError && !isSuggested ? outcome.alternatives : []) {
    world.count("an earlier state is offered");
    const chosen = await runRestore(operator, requestForPlan(offer), true);
    const [state] = chosen.states;
    if (state === undefined ? !mayFail : state.last.revision !== offer.point.revision)
      throw new Violation(
        `the offer ${offer.point.id} for ${JSON.stringify(request)} ${describe(chosen.outcome)}`,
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
    randomPick(prng, state.timeline.log).date,
    world.date(),
  ]);
  return near + randomInteger(prng, -60, 60) * randomPick(prng, [SECOND / 10, SECOND]);
}

/**
 * Checks that, with the right key and directory, a corrupt blob prevents only the restores that depend on it.
 */
async function checkAvailable(operator: Operator): Promise<void> {
  const { ledger, checkPrng: prng } = operator.world;
  const { histories } = await operator.repository.list();
  if (histories.length === 0) return;
  const history = randomPick(prng, histories);
  const all = history.ownBackups.map(({ id }) => ledger.backups.get(id)!);
  const backups = all.filter(({ state }) => state.timeline === all.at(-1)!.state.timeline);
  const allRestorable = findRestorable(ledger.usable);
  const subject = {
    operator,
    history: history.id,
    backups,
    restorable: backups.filter((backup) => allRestorable.has(backup)),
  };
  await checkNewest(subject);
  await randomPick(prng, [checkNamed, checkRevision])(subject);
  await checkTime(subject);
}

function violation(request: RestoreRequest, { outcome }: CommandResult, reason: string): Violation {
  return new Violation(`${reason}: a restore of ${JSON.stringify(request)} ${describe(outcome)}`);
}

async function checkNewest({ operator, history, backups, restorable }: HistoryUnderTest): Promise<void> {
  const { ledger, target } = operator.world;
  const request = { target: "newest", history } as const;
  const result = await runRestore(operator, request);
  if (restorable.length === 0) return;
  const { unfinished, emptyDirectories = [] } = await operator.repository.list();
  const isTargetClean = ledger.isAllIntact && unfinished.length + emptyDirectories.length === 0;
  if (result.outcome instanceof Error && isTargetClean && restorable.includes(backups.at(-1)!))
    throw violation(request, result, "a sound backup is refused");
  const last = result.states.at(-1)?.last;
  if (last === undefined && ledger.hasBitRot(target)) return;
  if (
    last === undefined ||
    !backups[0]!.state.timeline.has(last) ||
    last.revision < newestRevisionOf(restorable)
  )
    throw violation(request, result, "the newest restorable state is not given or offered");
}

async function checkNamed({ operator, restorable }: HistoryUnderTest): Promise<void> {
  const { ledger, checkPrng: prng } = operator.world;
  if (restorable.length === 0) return;
  const backup = randomPick(prng, restorable);
  const request = { target: { backup: backup.id } };
  const result = await runRestore(operator, request);
  if (result.outcome instanceof Error && !isMerged(backup, ledger.usable))
    throw violation(request, result, "a sound backup is refused");
}

async function checkRevision({ operator, history, backups, restorable }: HistoryUnderTest): Promise<void> {
  const { world } = operator;
  const { timeline, last: newest } = backups.at(-1)!.state;
  const { last } = randomPick(
    world.checkPrng,
    timeline.ancestry.flatMap(({ log }) => log),
  ).state;
  const targetWrite = timeline.writeAt(Math.min(last.revision, newest.revision));
  const request = { target: { revision: targetWrite.revision }, history };
  const result = await runRestore(operator, request);
  if (!(result.outcome instanceof Error)) return world.count("a revision is restored");
  if (sidesIn(result.outcome).length === 0 && restorable.some(({ state }) => state.last === targetWrite))
    throw violation(request, result, "a sound backup is refused");
}

async function checkTime({ operator, history, backups, restorable }: HistoryUnderTest): Promise<void> {
  const { world } = operator;
  const request = { target: { time: timeNear(operator) }, history };
  const result = await runRestore(operator, request);
  if (!(result.outcome instanceof Error)) return world.count("a time is restored");
  // Once a clock was set back, nobody can tell which backups are from before a time.
  const isOrdered = backups[0]!.state.timeline.log.every(
    ({ date }, index, log) => date >= (log[index - 1]?.date ?? 0),
  );
  const earlier = restorable.filter(({ manifest }) => manifest.createdAt <= request.target.time);
  if (
    world.ledger.isAllIntact &&
    isOrdered &&
    (result.states[0]?.last.revision ?? 0) < newestRevisionOf(earlier)
  )
    throw violation(request, result, "the last state before the time is not offered");
}

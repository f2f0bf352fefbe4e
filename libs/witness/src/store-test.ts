/**
 * Tests a witness store before a cluster relies on it. Some S3 servers accept a write condition but ignore
 * it. Other servers check the condition, and then write without a lock. And a directory path may lead to a
 * different directory on each machine. With any of these faults, both halves of a cluster could claim the
 * same object.
 *
 * So the test first tries each condition alone, and then lets all voters race to claim some objects. The test
 * can't prove that a store is correct, but these faults show up in most races.
 */
import type { StoredObject, WitnessStore } from "./witness-store";

/**
 * What one voter has observed in a test race to claim a witness object. A real claim names a half of the
 * voters; in the test, each claim names a made-up claimant number instead.
 */
export interface RaceResult {
  /** True if the voter couldn't find the object in the store. */
  readonly isMissing: boolean;
  /**
   * The winners of the race, as this voter saw it: each made-up claimant whose compare-and-swap succeeded,
   * and the claimant that the object named afterwards.
   */
  readonly winners: readonly bigint[];
}

/** A voter that takes part in the test race. */
export interface Contender {
  readonly name: string;
  /** Makes the voter run {@link contend}, its part of the race to claim a witness object. */
  contend(objectName: string, claimants: readonly bigint[]): Promise<RaceResult>;
}

/**
 * The number of witness objects that the voters race for at once, and the number of such rounds. With these
 * values, the test takes about 25 round trips to the store.
 */
const RACE_COUNTS = { atOnce: 8, rounds: 3 };
const SWAPS_PER_VOTER = 3;

/**
 * Runs one voter's part of a test race: concurrently tries to claim the witness object for each of the
 * made-up `claimants`.
 */
export async function contend(
  store: WitnessStore,
  name: string,
  claimants: readonly bigint[],
  signal: AbortSignal,
): Promise<RaceResult> {
  const objectBeforeRace = await store.read(name, signal);
  if (objectBeforeRace.kind !== "open")
    return { isMissing: objectBeforeRace.kind === "missing", winners: getClaimingVoterIds(objectBeforeRace) };
  const wasSwapAccepted = await Promise.all(
    claimants.map((claimant) => store.swap(name, objectBeforeRace.version, [claimant], signal)),
  );
  const objectAfterRace = await store.read(name, signal);
  const winningClaimants = [
    ...claimants.filter((_, index) => wasSwapAccepted[index]),
    ...getClaimingVoterIds(objectAfterRace),
  ];
  return { isMissing: objectAfterRace.kind === "missing", winners: winningClaimants };
}

/**
 * Tests that a store enforces conditional writes, and that all voters share it.
 *
 * @param prefix The prefix of the names of the test's objects. Each run of the test needs a new prefix.
 * @throws {TwoWinnersError} The store must not be used. Any other error may be temporary, as when a share was
 *   unmounted during the test.
 */
export async function testStore(
  store: WitnessStore,
  prefix: string,
  contenders: readonly Contender[],
  signal: AbortSignal,
): Promise<void> {
  const withTemporaryObject = async (
    suffix: string,
    test: (name: string) => Promise<void>,
  ): Promise<void> => {
    const name = `${prefix}-${suffix}`;
    try {
      await store.create(name, signal);
      await test(name);
    } finally {
      await store.delete(name, signal).catch(() => undefined);
    }
  };
  // If somebody empties the store during the test, the store seems to ignore conditions. So a control object
  // is created and left untouched. If the control object disappears too, a failure doesn't count against the
  // store.
  await withTemporaryObject("untouched", async (controlObjectName) => {
    try {
      await settleAll([
        withTemporaryObject("claimed", (name) => testSecondClaimIsRejected(store, name, signal)),
        withTemporaryObject("deleted", (name) => testDeletedObjectCannotBeClaimed(store, name, signal)),
      ]);
    } catch (cause) {
      if (!(cause instanceof UnfitStoreError)) throw cause;
      const controlObject = await store.read(controlObjectName, signal).catch(() => undefined);
      throw controlObject?.kind === "missing"
        ? new Error("the store has lost objects during its test", { cause })
        : cause;
    }
  });
  for (let round = 0; round < RACE_COUNTS.rounds; round += 1)
    await settleAll(
      Array.from({ length: RACE_COUNTS.atOnce }, (_, index) =>
        withTemporaryObject(`${round}-${index}`, (name) => raceToClaim(name, contenders)),
      ),
    );
}

async function testSecondClaimIsRejected(
  store: WitnessStore,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const version = await readOpenVersion(store, name, signal);
  const isClaimed = await store.swap(name, version, [1n], signal);
  const isClaimedAgain = await store.swap(name, version, [2n], signal);
  const ignoredConditionMessage = "it ignores the condition of a write (If-Match)";
  if (isClaimed && isClaimedAgain) throw new TwoWinnersError(ignoredConditionMessage);
  requireOfStore(!isClaimedAgain, ignoredConditionMessage);
  requireOfStore(!(await store.create(name, signal)), "it ignores the condition of a write (If-None-Match)");
  requireOfStore(
    getClaimingVoterIds(await store.read(name, signal))[0] === 1n,
    "it doesn't return the claim that was written first",
  );
}

async function testDeletedObjectCannotBeClaimed(
  store: WitnessStore,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const version = await readOpenVersion(store, name, signal);
  await store.delete(name, signal);
  requireOfStore(
    !(await store.swap(name, version, [1n], signal)) && (await store.read(name, signal)).kind === "missing",
    "it ignores the condition of a write (If-Match) if the object is missing",
  );
}

async function raceToClaim(name: string, contenders: readonly Contender[]): Promise<void> {
  const results = await Promise.all(
    contenders.map((contender, contenderIndex) => {
      const claimants = Array.from({ length: SWAPS_PER_VOTER }, (_, index) =>
        BigInt(1 + contenderIndex * SWAPS_PER_VOTER + index),
      );
      return contender.contend(name, claimants);
    }),
  );
  const namesWithoutAccess = contenders
    .filter((_, index) => results[index]!.isMissing)
    .map((contender) => contender.name);
  if (namesWithoutAccess.length > 0)
    throw new Error(
      `${namesWithoutAccess.join(", ")} can't see the objects of the leader. All voters must share the store`,
    );
  const winners = new Set(results.flatMap((result) => result.winners));
  if (winners.size > 1)
    throw new TwoWinnersError("it has accepted two concurrent writes with the same condition");
}

async function readOpenVersion(store: WitnessStore, name: string, signal: AbortSignal): Promise<string> {
  const object = await store.read(name, signal);
  requireOfStore(object.kind === "open", "it doesn't return an object that was just created");
  return object.version;
}

function getClaimingVoterIds(object: StoredObject): readonly bigint[] {
  return object.kind === "claimed" ? object.half : [];
}

/**
 * Like `Promise.all`, but waits for all tests even if one fails, so that each test has deleted its object.
 */
async function settleAll(tests: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(tests);
  await Promise.all(tests);
}

function requireOfStore(condition: boolean, fault: string): asserts condition {
  if (!condition) throw new UnfitStoreError(fault);
}

/** The witness store is reachable, but lacks a guarantee that a witness needs, such as conditional writes. */
class UnfitStoreError extends Error {
  override readonly name = "UnfitStoreError";
  readonly code = "unfit-store";

  constructor(fault: string) {
    super(`the store fails its test: ${fault}`);
  }
}

/**
 * The witness store has accepted two claims of the same object. A store may do this only occasionally, so the
 * store stays unfit even if a later test passes.
 */
export class TwoWinnersError extends UnfitStoreError {}

/**
 * Tests a store before a cluster relies on it. Some S3 servers accept a condition and ignore it. Others check
 * it, and then write without a lock. And a path may lead to another directory on each machine. With any of
 * them, both halves of a cluster could win the same object.
 *
 * So the conditions are tried one by one, and then all voters race for some objects. A test can't prove a
 * store right, but these faults show in most races.
 */
import type { StoredObject, WitnessStore } from "./witness-store";

/**
 * What one voter has seen in a race. Each swap claims the object for a fictitious half, which is only a
 * number.
 */
export interface RaceResult {
  readonly isMissing: boolean;
  /** The halves whose swap the store has accepted, and the one that the voter has read afterwards. */
  readonly winners: readonly bigint[];
}

export interface Contender {
  readonly name: string;
  /** Lets the voter run {@link contend}. */
  contend(object: string, halves: readonly bigint[]): Promise<RaceResult>;
}

/**
 * How many objects are raced for at once, and in how many rounds. The test then takes about 25 round trips to
 * the store.
 */
const RACES = { atOnce: 8, rounds: 3 };
const SWAPS_PER_VOTER = 3;

/** Runs one voter's part in a race: it tries to claim the object for each of `halves` at once. */
export async function contend(
  store: WitnessStore,
  name: string,
  halves: readonly bigint[],
  signal: AbortSignal,
): Promise<RaceResult> {
  const before = await store.read(name, signal);
  if (before.kind !== "open") return { isMissing: before.kind === "missing", winners: claimingHalf(before) };
  const accepted = await Promise.all(halves.map((half) => store.swap(name, before.version, [half], signal)));
  const after = await store.read(name, signal);
  const winners = [...halves.filter((_, index) => accepted[index]), ...claimingHalf(after)];
  return { isMissing: after.kind === "missing", winners };
}

/**
 * Tests that a store enforces conditional writes, and that all voters share it.
 *
 * @param prefix The prefix of the names of the test's objects. It is used only once.
 * @throws {TwoWinnersError} The store must not be used. Any other error may be temporary, as when a share was
 *   unmounted during the test.
 */
export async function testStore(
  store: WitnessStore,
  prefix: string,
  contenders: readonly Contender[],
  signal: AbortSignal,
): Promise<void> {
  const withObject = async (suffix: string, test: (name: string) => Promise<void>): Promise<void> => {
    const name = `${prefix}-${suffix}`;
    try {
      await store.create(name, signal);
      await test(name);
    } finally {
      await store.delete(name, signal).catch(() => undefined);
    }
  };
  // A store that somebody empties meanwhile seems to ignore conditions. So a fault doesn't count if an
  // untouched object is gone too.
  await withObject("untouched", async (untouched) => {
    try {
      await settleAll([
        withObject("claimed", (name) => testClaimed(store, name, signal)),
        withObject("deleted", (name) => testDeleted(store, name, signal)),
      ]);
    } catch (cause) {
      if (!(cause instanceof UnfitStoreError)) throw cause;
      const control = await store.read(untouched, signal).catch(() => undefined);
      throw control?.kind === "missing"
        ? new Error("the store has lost objects during its test", { cause })
        : cause;
    }
  });
  for (let round = 0; round < RACES.rounds; round += 1)
    await settleAll(
      Array.from({ length: RACES.atOnce }, (_, index) =>
        withObject(`${round}-${index}`, (name) => race(name, contenders)),
      ),
    );
}

async function testClaimed(store: WitnessStore, name: string, signal: AbortSignal): Promise<void> {
  const version = await readOpenVersion(store, name, signal);
  const isClaimed = await store.swap(name, version, [1n], signal);
  const isClaimedAgain = await store.swap(name, version, [2n], signal);
  const ignored = "it ignores the condition of a write (If-Match)";
  if (isClaimed && isClaimedAgain) throw new TwoWinnersError(ignored);
  expect(!isClaimedAgain, ignored);
  expect(!(await store.create(name, signal)), "it ignores the condition of a write (If-None-Match)");
  expect(
    claimingHalf(await store.read(name, signal))[0] === 1n,
    "it doesn't return the claim that was written first",
  );
}

async function testDeleted(store: WitnessStore, name: string, signal: AbortSignal): Promise<void> {
  const version = await readOpenVersion(store, name, signal);
  await store.delete(name, signal);
  expect(
    !(await store.swap(name, version, [1n], signal)) && (await store.read(name, signal)).kind === "missing",
    "it ignores the condition of a write (If-Match) if the object is missing",
  );
}

async function race(name: string, contenders: readonly Contender[]): Promise<void> {
  const results = await Promise.all(
    contenders.map((contender, contenderIndex) => {
      const halves = Array.from({ length: SWAPS_PER_VOTER }, (_, index) =>
        BigInt(1 + contenderIndex * SWAPS_PER_VOTER + index),
      );
      return contender.contend(name, halves);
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
  expect(object.kind === "open", "it doesn't return an object that was just created");
  return object.version;
}

function claimingHalf(object: StoredObject): readonly bigint[] {
  return object.kind === "claimed" ? object.half : [];
}

/** Waits for all tests also if one fails, so that each has deleted its object. */
async function settleAll(tests: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(tests);
  await Promise.all(tests);
}

function expect(condition: boolean, fault: string): asserts condition {
  if (!condition) throw new UnfitStoreError(fault);
}

/** The store works, but not as a witness needs it. */
class UnfitStoreError extends Error {
  override readonly name = "UnfitStoreError";
  readonly code = "unfit-store";

  constructor(fault: string) {
    super(`the store fails its test: ${fault}`);
  }
}

/**
 * The store has accepted two claims of one object. It may do that only now and then, so a later test that
 * passes doesn't clear it.
 */
export class TwoWinnersError extends UnfitStoreError {}

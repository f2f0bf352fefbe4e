/**
 * Tests a store before a cluster relies on it. Some S3 servers accept a condition and ignore it. Others check it, and then write without a
 * lock. And a path may lead to another directory on each machine. With any of them, both halves of a cluster could win the same object.
 *
 * So the conditions are tried one by one, and then all voters race for some objects. A test can't prove a store right, but these faults
 * show in most races.
 */
import type { StoredObject, WitnessStore } from "./witness-store";

/** What one voter has seen in a race. Each swap claims for a made-up half, which is only a number. */
export interface Contest {
  readonly isMissing: boolean;
  /** The halves whose swap the store has accepted, and the one that the voter has read afterwards. */
  readonly winners: readonly bigint[];
}

export interface Contender {
  readonly name: string;
  /** Lets the voter run {@link contend}. */
  contend(object: string, halves: readonly bigint[]): Promise<Contest>;
}

/** Some objects are raced for at once, so that the test takes about 25 round trips to the store. */
const RACES = { atOnce: 8, rounds: 3 };
const SWAPS_PER_VOTER = 3;

/** One voter's part in a race. */
export async function contend(
  store: WitnessStore,
  name: string,
  halves: readonly bigint[],
  signal: AbortSignal,
): Promise<Contest> {
  const before = await store.read(name, signal);
  if (before.kind !== "open") return { isMissing: before.kind === "missing", winners: halfOf(before) };
  const accepted = await Promise.all(halves.map((half) => store.swap(name, before.version, [half], signal)));
  const after = await store.read(name, signal);
  const winners = [...halves.filter((_, at) => accepted[at]), ...halfOf(after)];
  return { isMissing: after.kind === "missing", winners };
}

/**
 * @param prefix Begins the names of the objects, and is used only once.
 * @throws {TwoWinnersError} The store must not be used. Any other error may pass, as when a share was unmounted during the test.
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
  // A store that somebody empties meanwhile seems to ignore conditions. So a fault doesn't count if an untouched object is gone too.
  await withObject("untouched", async (untouched) => {
    try {
      await all([
        withObject("claimed", (name) => testClaimed(store, name, signal)),
        withObject("deleted", (name) => testDeleted(store, name, signal)),
      ]);
    } catch (cause) {
      if (!(cause instanceof UnfitStoreError)) throw cause;
      const found = await store.read(untouched, signal).catch(() => undefined);
      throw found?.kind === "missing"
        ? new Error("the store has lost objects during its test", { cause })
        : cause;
    }
  });
  for (let round = 0; round < RACES.rounds; round += 1)
    await all(
      Array.from({ length: RACES.atOnce }, (_, at) =>
        withObject(`${round}-${at}`, (name) => race(name, contenders)),
      ),
    );
}

async function testClaimed(store: WitnessStore, name: string, signal: AbortSignal): Promise<void> {
  const version = await versionOf(store, name, signal);
  const isClaimed = await store.swap(name, version, [1n], signal);
  const isClaimedAgain = await store.swap(name, version, [2n], signal);
  const ignored = "it ignores the condition of a write (If-Match)";
  if (isClaimed && isClaimedAgain) throw new TwoWinnersError(ignored);
  expect(!isClaimedAgain, ignored);
  expect(!(await store.create(name, signal)), "it ignores the condition of a write (If-None-Match)");
  expect(
    halfOf(await store.read(name, signal))[0] === 1n,
    "it doesn't return the claim that was written first",
  );
}

async function testDeleted(store: WitnessStore, name: string, signal: AbortSignal): Promise<void> {
  const version = await versionOf(store, name, signal);
  await store.delete(name, signal);
  expect(
    !(await store.swap(name, version, [1n], signal)) && (await store.read(name, signal)).kind === "missing",
    "it ignores the condition of a write (If-Match) if the object is missing",
  );
}

async function race(name: string, contenders: readonly Contender[]): Promise<void> {
  const contests = await Promise.all(
    contenders.map((contender, place) => {
      const halves = Array.from({ length: SWAPS_PER_VOTER }, (_, at) =>
        BigInt(1 + place * SWAPS_PER_VOTER + at),
      );
      return contender.contend(name, halves);
    }),
  );
  const blind = contenders.filter((_, at) => contests[at]!.isMissing).map((one) => one.name);
  if (blind.length > 0)
    throw new Error(
      `${blind.join(", ")} can't see the objects of the leader. All voters must share the store`,
    );
  const winners = new Set(contests.flatMap((contest) => contest.winners));
  if (winners.size > 1)
    throw new TwoWinnersError("it has accepted two concurrent writes with the same condition");
}

async function versionOf(store: WitnessStore, name: string, signal: AbortSignal): Promise<string> {
  const found = await store.read(name, signal);
  expect(found.kind === "open", "it doesn't return an object that was just created");
  return found.version;
}

function halfOf(object: StoredObject): readonly bigint[] {
  return object.kind === "claimed" ? object.half : [];
}

/** Waits for all tests also if one fails, so that each has deleted its object. */
async function all(tests: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(tests);
  await Promise.all(tests);
}

function expect(holds: boolean, fault: string): asserts holds {
  if (!holds) throw new UnfitStoreError(fault);
}

/** The store works, but not as a witness needs it. */
class UnfitStoreError extends Error {
  override readonly name = "UnfitStoreError";
  readonly code = "unfit-store";

  constructor(fault: string) {
    super(`the store fails its test: ${fault}`);
  }
}

/** The store has accepted two claims of one object. It may do that only now and then, so a later test that passes doesn't clear it. */
export class TwoWinnersError extends UnfitStoreError {}

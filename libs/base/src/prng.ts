/**
 * A seeded pseudo-random number generator. The deterministic state machines, such as the Raft core, get all
 * their randomness from such a generator.
 */
export interface Prng {
  /** The next 32 bits, 0 to 2^32-1. */
  next(): number;
}

/**
 * `sfc32` from Chris Doty-Humphrey's PractRand: fast, with 128 bits of state, and passes the usual
 * statistical tests.
 */
export function seededPrng(seed: number): Prng {
  let stateA = seed >>> 0;
  let stateB = Math.floor(seed / 0x1_0000_0000) >>> 0;
  let stateC = 0x9e3779b9;
  let counter = 1;
  const next = (): number => {
    const result = (stateA + stateB + counter) >>> 0;
    counter = (counter + 1) >>> 0;
    stateA = (stateB ^ (stateB >>> 9)) >>> 0;
    stateB = (stateC + (stateC << 3)) >>> 0;
    stateC = ((((stateC << 21) | (stateC >>> 11)) >>> 0) + result) >>> 0;
    return result;
  };
  for (let round = 0; round < 12; round += 1) next(); // mixes the seed into all bits of the state
  return { next };
}

/** Returns an integer from `low` to `high`, both included. Ranges far below 2^32 have a negligible bias. */
export function randomInteger(prng: Prng, low: number, high: number): number {
  return low + (prng.next() % (high - low + 1));
}

/** True with probability `chance` (0 to 1). */
export function randomChance(prng: Prng, chance: number): boolean {
  return prng.next() < chance * 0x1_0000_0000;
}

/** Returns one of `items`, which must not be empty. */
export function randomPick<T>(prng: Prng, items: readonly T[]): T {
  return items[prng.next() % items.length] as T;
}

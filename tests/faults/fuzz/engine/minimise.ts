import { concatBytes } from "@quorate/base";

/** The longest time, because each attempt on a slow input is slow too. */
const MS_MAX = 5_000;

/**
 * Makes a failing `input` smaller: removes parts, from halves down to single bytes, then replaces the rest by
 * zeroes.
 *
 * @param attemptsMax The most calls of `fails`.
 */
export function minimise(
  input: Uint8Array,
  fails: (candidate: Uint8Array) => boolean,
  attemptsMax = 2000,
): Uint8Array {
  const deadline = performance.now() + MS_MAX;
  let best = input;
  let attempts = 0;
  const take = (candidate: Uint8Array): boolean => {
    attempts += 1;
    if (attempts > attemptsMax || performance.now() > deadline || !fails(candidate)) return false;
    best = candidate;
    return true;
  };
  for (let size = Math.ceil(input.length / 2); size >= 1; size = Math.floor(size / 2)) {
    for (let at = 0; at < best.length && attempts < attemptsMax;) {
      if (!take(concatBytes([best.subarray(0, at), best.subarray(at + size)]))) at += size;
    }
  }
  for (let at = 0; at < best.length && attempts < attemptsMax; at += 1) {
    if (best[at] === 0) continue;
    const zeroed = Uint8Array.from(best);
    zeroed[at] = 0;
    take(zeroed);
  }
  return best;
}

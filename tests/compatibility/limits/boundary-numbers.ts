import { randomInteger, randomPick, type Prng } from "@quorate/base";
import Long from "long";

import { productLimits } from "./product-limits";

/**
 * Rows, messages and batches add up to this many bytes to their keys and values, so they reach a limit
 * earlier.
 */
const OVERHEAD_MAX = 320;

/** The ends of number types and their neighbours, for revisions, limits, times and ids. */
const EDGES: readonly (number | Long)[] = [
  ...[0, 1, -1, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1, 2 ** 53],
  ...[Long.MAX_VALUE, Long.MAX_VALUE.subtract(1), Long.MIN_VALUE, Long.MIN_VALUE.add(1)],
];

/** Draws numbers near the limits of the product, and near powers of two, where formats change too. */
export class BorderNumbers {
  readonly #bytes: readonly number[];
  readonly #counts: readonly number[];

  constructor(private readonly prng: Prng) {
    const { bytes, counts } = productLimits();
    this.#bytes = bordersOf(bytes, 26);
    this.#counts = bordersOf(counts, 14);
  }

  /** A size in bytes from `min` to `max`. */
  bytes(min: number, max: number): number {
    return this.#near(this.#bytes, min, max, OVERHEAD_MAX);
  }

  /** A count from `min` to `max`. */
  count(min: number, max: number): number {
    return this.#near(this.#counts, min, max, 3);
  }

  integer(): number | Long {
    return randomPick(this.prng, EDGES);
  }

  #near(borders: readonly number[], min: number, max: number, distanceMax: number): number {
    const border = randomPick(
      this.prng,
      borders.filter((value) => value >= min && value <= max),
    );
    const distance = randomPick(this.prng, [0, 0, 1, -1, randomInteger(this.prng, -distanceMax, 8)]);
    return Math.min(max, Math.max(min, border + distance));
  }
}

/** Keeps each value once. Otherwise most draws would be of the few sizes that many limits share. */
function bordersOf(limits: readonly { readonly value: number }[], exponentMax: number): readonly number[] {
  const powers = Array.from({ length: exponentMax + 1 }, (_, exponent) => 2 ** exponent);
  return [...new Set([0, ...powers, ...limits.map(({ value }) => value)])].sort((a, b) => a - b);
}

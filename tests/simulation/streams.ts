import { crc32, seededPrng, utf8, type Prng } from "@quorate/base";

const HIGH = 0x1_0000_0000;
/** An exact integer has 21 bits above the 32 bits of the seed. */
const NAME_MASK = 0x1f_ffff;

/**
 * Returns an independent random generator for each part of a run. So a part that takes more or fewer random
 * numbers, for example without some fault, doesn't change the numbers of the others.
 */
export function randomStream(seed: number, name: string): Prng {
  return seededPrng((seed >>> 0) + (crc32(utf8(name)) & NAME_MASK) * HIGH);
}

import { median } from "./figures";

/** The figures of one measurement by name. Those that weren't measured are `undefined`. */
export type Sample = Readonly<Record<string, number | undefined>>;

/**
 * Returns the median of one figure, and that of its ratios to a rival measured in the same rounds. A ratio
 * within a round doesn't depend on the speed of the machine, which changes between rounds.
 *
 * @param samples One for each round.
 * @param rivals Those of the rival, in the same order.
 */
export function pairedFigure(
  name: string,
  samples: readonly Sample[],
  rivals: readonly Sample[],
): { readonly value: number; readonly ratio: number } {
  const values = samples.map((sample) => sample[name] ?? Number.NaN);
  const ratios = values.map((value, round) => value / (rivals[round]?.[name] ?? Number.NaN));
  return { value: median(numbersOf(values)), ratio: median(numbersOf(ratios)) };
}

function numbersOf(values: readonly number[]): readonly number[] {
  return values.filter((value) => !Number.isNaN(value));
}

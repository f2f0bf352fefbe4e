/** The y-axis of a chart, which maps values to heights. */
export interface ChartScale {
  readonly isLogarithmic: boolean;
  readonly heightOf: (value: number) => number;
  /** The values that get a grid line and a label. The last one is the top of the chart. */
  readonly ticks: readonly number[];
}

/**
 * A peak of this multiple of the usual value counts as a burst. It would flatten the rest of a linear chart.
 */
const BURST_FACTOR = 6;

/**
 * Returns a linear scale, or a logarithmic one if there was a burst.
 *
 * @param lines The values of each line, with `null` for a gap.
 */
export function chooseScale(lines: readonly (readonly (number | null)[])[]): ChartScale {
  const maxima = (lines[0] ?? [])
    .map((_, index) => lines.reduce((top, line) => Math.max(top, line[index] ?? 0), 0))
    .filter((top) => top > 0)
    .sort((a, b) => a - b);
  const highest = maxima.at(-1) ?? 0;
  if (highest > 10 && highest > BURST_FACTOR * maxima[Math.floor(maxima.length / 4)]!)
    return logarithmicScale(highest, 1);
  const roughStep = Math.max(1, highest / 4);
  const decade = 10 ** Math.floor(Math.log10(roughStep));
  const step = decade * [1, 2, 5, 10].find((factor) => factor * decade >= roughStep)!;
  const ticks = Array.from(
    { length: Math.max(2, Math.ceil(highest / step)) + 1 },
    (_, index) => index * step,
  );
  return { isLogarithmic: false, heightOf: (value) => value, ticks };
}

/** Returns a logarithmic scale. It is nearly linear below `unit`, so that it can show 0. */
export function logarithmicScale(highest: number, unit: number): ChartScale {
  const ticks = [0, 10 * unit];
  while (ticks.at(-1)! < highest) ticks.push(10 * ticks.at(-1)!);
  return { isLogarithmic: true, heightOf: (value) => Math.log10(1 + value / unit), ticks };
}

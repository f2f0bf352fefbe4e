/** The y-axis of a chart, which maps values to heights. */
export interface ChartScale {
  readonly isLogarithmic: boolean;
  /** Converts a value to its position on the y-axis. */
  readonly heightOf: (value: number) => number;
  /** The values that get a grid line and a label. The last one is the top of the chart. */
  readonly ticks: readonly number[];
}

/**
 * A peak that exceeds the usual value by this factor counts as a burst. On a linear scale, such a peak would
 * flatten the rest of the chart.
 */
const BURST_FACTOR = 6;

/**
 * Returns a linear scale, or a logarithmic one if there was a burst.
 *
 * @param lines The values of each line, with `null` for a gap.
 */
export function chooseScale(lines: readonly (readonly (number | null)[])[]): ChartScale {
  const sortedMaximaPerTime = (lines[0] ?? [])
    .map((_, index) => lines.reduce((highest, line) => Math.max(highest, line[index] ?? 0), 0))
    .filter((highest) => highest > 0)
    .sort((a, b) => a - b);
  const highestValue = sortedMaximaPerTime.at(-1) ?? 0;
  if (
    highestValue > 10 &&
    highestValue > BURST_FACTOR * sortedMaximaPerTime[Math.floor(sortedMaximaPerTime.length / 4)]!
  )
    return logarithmicScale(highestValue, 1);
  const roughTickStep = Math.max(1, highestValue / 4);
  const powerOfTen = 10 ** Math.floor(Math.log10(roughTickStep));
  const tickStep = powerOfTen * [1, 2, 5, 10].find((factor) => factor * powerOfTen >= roughTickStep)!;
  const ticks = Array.from(
    { length: Math.max(2, Math.ceil(highestValue / tickStep)) + 1 },
    (_, index) => index * tickStep,
  );
  return { isLogarithmic: false, heightOf: (value) => value, ticks };
}

/** Returns a logarithmic scale. The scale is nearly linear below `unit`, so that it can show 0. */
export function logarithmicScale(highestValue: number, unit: number): ChartScale {
  const ticks = [0, 10 * unit];
  while (ticks.at(-1)! < highestValue) ticks.push(10 * ticks.at(-1)!);
  return { isLogarithmic: true, heightOf: (value) => Math.log10(1 + value / unit), ticks };
}

/** How the values of a chart become heights. */
export interface ChartScale {
  readonly isLogarithmic: boolean;
  readonly heightOf: (value: number) => number;
  /** The values that get a line and a label. The last one is the top. */
  readonly ticks: readonly number[];
}

/** A peak of this many times the usual value would press the rest into the lowest part of a linear chart. */
const BURST_FACTOR = 6;

/** Returns a linear scale, or a logarithmic one if there was a burst. @param lines Each with `null` where it has no value. */
export function scaleFor(lines: readonly (readonly (number | null)[])[]): ChartScale {
  const tops = (lines[0] ?? [])
    .map((_, at) => lines.reduce((top, line) => Math.max(top, line[at] ?? 0), 0))
    .filter((top) => top > 0)
    .sort((a, b) => a - b);
  const highest = tops.at(-1) ?? 0;
  if (highest > 10 && highest > BURST_FACTOR * tops[Math.floor(tops.length / 4)]!)
    return logarithmicScale(highest, 1);
  const rough = Math.max(1, highest / 4);
  const decade = 10 ** Math.floor(Math.log10(rough));
  const step = decade * [1, 2, 5, 10].find((each) => each * decade >= rough)!;
  const ticks = Array.from({ length: Math.max(2, Math.ceil(highest / step)) + 1 }, (_, at) => at * step);
  return { isLogarithmic: false, heightOf: (value) => value, ticks };
}

/** It is nearly linear below `unit`, so that it has a place for 0. */
export function logarithmicScale(highest: number, unit: number): ChartScale {
  const ticks = [0, 10 * unit];
  while (ticks.at(-1)! < highest) ticks.push(10 * ticks.at(-1)!);
  return { isLogarithmic: true, heightOf: (value) => Math.log10(1 + value / unit), ticks };
}

import { numberText } from "@quorate/inspection";
import { differenceLines, type Comparison } from "@quorate/kubernetes";

/**
 * The maximum number of diff lines that are shown. A longer diff is less useful than the two versions
 * themselves.
 */
const DIFFERENCE_LINES_MAX = 1000;

/** Formats the diff of two versions as lines, followed by notes on what was omitted. */
export function comparisonLines({ differences, note, noiseCount }: Comparison): string[] {
  const lines = differences.flatMap(differenceLines);
  const omittedLineCount = lines.length - DIFFERENCE_LINES_MAX;
  return [
    ...lines.slice(0, DIFFERENCE_LINES_MAX),
    ...(omittedLineCount > 0 ? [`(${numberText(omittedLineCount)} more lines are not shown)`] : []),
    ...(note === undefined ? [] : [`(${note})`]),
    ...(noiseCount > 0 ? [`(left out as noise: ${numberText(noiseCount)})`] : []),
  ];
}

import { numberText } from "@quorate/inspection";
import { differenceLines, type Comparison } from "@quorate/kubernetes";

/** The longest diff that is shown. A longer one tells less than the two versions. */
const DIFFERENCE_LINES_MAX = 1000;

/** Returns the differences between two versions as lines, and says what they leave out. */
export function comparisonLines({ differences, note, noiseCount }: Comparison): string[] {
  const lines = differences.flatMap(differenceLines);
  const cutCount = lines.length - DIFFERENCE_LINES_MAX;
  return [
    ...lines.slice(0, DIFFERENCE_LINES_MAX),
    ...(cutCount > 0 ? [`(${numberText(cutCount)} more lines are not shown)`] : []),
    ...(note === undefined ? [] : [`(${note})`]),
    ...(noiseCount > 0 ? [`(left out as noise: ${numberText(noiseCount)})`] : []),
  ];
}

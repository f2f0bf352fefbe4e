import { median } from "../figures";
import { pairedFigure } from "../paired-figures";
import { textTable } from "../text-table";
import type { Outcome } from "./measure-row";

export interface RowResult {
  readonly name: string;
  readonly isBasic: boolean;
  /** This build comes first, then etcd or the row's rival, then another build. */
  readonly outcomes: readonly Outcome[];
}

const NAME_WIDTH = 62;
const RATIO_WIDTH = 6;
const WORST_ROWS = 5;

/** The ratios come first, so that `sort -n` orders the lines by the gap. */
export function resultLine(result: RowResult): string {
  const ratios = result.outcomes
    .slice(1)
    .map((_, at) => ratioText(speedRatio(result, at + 1)).padStart(RATIO_WIDTH));
  return `${ratios.join("")}  ${result.name.padEnd(NAME_WIDTH)}  ${result.outcomes.map(outcomeText).join(" | ")}`;
}

/** Sums up the ratios to one of the other stores. Rows in which either has failed are only counted. */
export function summary(results: readonly RowResult[], other: number, otherName: string): string {
  const all = results.map((result) => ({ ...result, ratio: speedRatio(result, other) }));
  const measured = all.filter(({ ratio }) => !Number.isNaN(ratio)).sort((a, b) => a.ratio - b.ratio);
  const means = Object.entries({ "basic rows": all.filter(({ isBasic }) => isBasic), "all rows": all })
    .filter(([, rows]) => rows.length > 0)
    .map(([title, rows]) => `${title}: ${meanText(rows.map(({ ratio }) => ratio))}`);
  const worst = measured.slice(0, WORST_ROWS).map(({ ratio, name }) => [ratioText(ratio), name]);
  return [
    `Compared with ${otherName}`,
    ...means,
    textTable(["ratio", "worst rows"], worst, ["worst rows"]),
  ].join("\n");
}

/** Returns the speed of this build as a multiple of another one's, or NaN if either has failed. */
function speedRatio({ outcomes }: RowResult, other: number): number {
  const own = outcomes[0]!;
  const rival = outcomes[other]!;
  if (own.failure !== undefined || rival.failure !== undefined) return Number.NaN;
  return pairedFigure("ms", rival.rounds, own.rounds).ratio;
}

function meanText(all: readonly number[]): string {
  const ratios = all.filter((ratio) => !Number.isNaN(ratio));
  const mean = Math.exp(ratios.reduce((sum, ratio) => sum + Math.log(ratio), 0) / ratios.length);
  const failed = all.length - ratios.length;
  const ahead = ratios.filter((ratio) => ratio > 1).length;
  return `geometric mean ${ratioText(mean)}, ahead in ${ahead} of ${ratios.length}${failed > 0 ? `, without ${failed} that failed` : ""}`;
}

function outcomeText({ name, rounds, failure }: Outcome): string {
  if (failure !== undefined) return `${name} FAILED: ${failure}`;
  const ms = median(rounds.map((round) => round.ms));
  return `${name} ${ms.toFixed(ms < 10 ? 1 : 0)} ms (CPU ${median(rounds.map(({ cpuMs }) => cpuMs)).toFixed(0)})`;
}

function ratioText(ratio: number): string {
  return Number.isNaN(ratio) ? "-" : ratio.toFixed(ratio < 100 ? 2 : 0);
}

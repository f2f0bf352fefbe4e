import { maxOf, printable } from "@quorate/base";
import {
  loadText,
  problemsOf,
  RANKINGS,
  rankingTable,
  slowTable,
  verdictOf,
  type Activity,
  type Overview,
  type TextTable,
} from "@quorate/inspection";

/** Returns one screen of `quorate top`. Its tables have no borders, so that they fit into a terminal together. */
export function topLines(overview: Overview, activity: Activity, rowsMax: number): string[] {
  return [
    verdictOf(overview).text,
    ...problemsOf(overview).map(({ subject, text }) => `${subject}: ${text}.`),
    loadText(activity),
    ...aligned(RANKINGS.map((ranking) => rankingTable(activity, ranking, rowsMax))),
    ...aligned([slowTable(activity, rowsMax)]),
  ].map(printable);
}

/** Gives the columns of all tables the same widths, and leaves out empty tables. */
function aligned(tables: readonly TextTable[]): string[] {
  const lines = tables
    .filter(({ rows }) => rows.length > 0)
    .flatMap(({ head, rows }) => [[], head.map((title) => title.toUpperCase()), ...rows])
    .map((cells) => cells.map(printable));
  const widthOf = (column: number): number => maxOf(lines.map((cells) => cells[column]?.length ?? 0));
  return lines.map((cells) =>
    cells
      .map((cell, column) => cell.padEnd(widthOf(column)))
      .join("  ")
      .trimEnd(),
  );
}

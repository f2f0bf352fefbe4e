import { pause, printable, maxOf } from "@quorate/base";
import { QuorateError, type QuorateClient } from "@quorate/client";
import {
  RANKING_ROWS_MAX,
  LOAD_ORDERS,
  type LoadOrder,
  loadText,
  findProblems,
  RANKINGS,
  rankingTable,
  quotaTable,
  throttlingTable,
  slowRequestTable,
  summarizeHealth,
  watcherTable,
  type Overview,
  type OverviewDetails,
  type TextTable,
} from "@quorate/inspection";
import { Option, type Command } from "commander";
import { CommandError } from "../../terminal/command-error";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { explainIfEtcd } from "./inspection-flags";
import { wantsJson, textLines } from "../../output/output-format";
import { parseWholeNumber } from "../../terminal/whole-number";

interface TopFlags extends OutputFlags {
  readonly once?: boolean;
  readonly limit: string;
  readonly sortBy: LoadOrder;
}

const REFRESH_INTERVAL_MS = 1000;
const CLEAR_SCREEN_ESCAPE_CODES = "\x1b[H\x1b[J";

/** `quorate top`: shows which clients, users and key prefixes cause the cluster's load. */
export function topCommand(): Command {
  return clusterCommand("top")
    .description("show the live load: requests by client, service, user and prefix, until Ctrl-C")
    .option("--once", "print once and exit; the default outside of a terminal, and with -w json")
    .option("--limit <count>", "largest number of lines in each table", "5")
    .addOption(
      new Option("--sort-by <figure>", "order of the rankings").choices(LOAD_ORDERS).default("requests"),
    )
    .action(async (flags: TopFlags) => {
      const isJson = wantsJson(flags);
      const rowsMax = parseWholeNumber("--limit", flags.limit, { min: 1, max: RANKING_ROWS_MAX });
      const fetchScreenLines = async (client: QuorateClient): Promise<string[]> => {
        const overview = await client.inspection.overview().catch(explainIfEtcd);
        if (overview.details === undefined)
          throw new CommandError("Only users with the role root may see the load. Give such a --user.");
        return isJson
          ? [JSON.stringify(overview)]
          : topLines(overview, overview.details, rowsMax, flags.sortBy);
      };
      const { stdout } = process;
      await withClient(flags, async (client) => {
        let lines = await fetchScreenLines(client);
        if (isJson || flags.once === true || !stdout.isTTY) return void stdout.write(textLines(lines));
        for (;;) {
          const visibleLines = lines
            .slice(0, (stdout.rows || Infinity) - 1)
            .map((line) => line.slice(0, stdout.columns || Infinity));
          stdout.write(`${CLEAR_SCREEN_ESCAPE_CODES}${visibleLines.join("\n")}\n`);
          await pause(REFRESH_INTERVAL_MS);
          lines = await fetchScreenLines(client).catch(failureLines);
        }
      });
    });
}

/**
 * Returns an error message to show instead of the tables. The display keeps running, because people watch it
 * precisely when the cluster is in trouble.
 */
function failureLines(error: unknown): string[] {
  if (!(error instanceof QuorateError)) throw error;
  return [`No answer: ${printable(error.message)}. Asking again.`];
}

/**
 * Returns the lines of one `quorate top` screen. The tables have no borders, so that all of them fit into a
 * terminal.
 */
function topLines(
  overview: Overview,
  details: OverviewDetails,
  rowsMax: number,
  sortOrder: LoadOrder,
): string[] {
  const { activity } = details;
  const { head, rows } = watcherTable(details);
  return [
    summarizeHealth(overview).text,
    ...findProblems(overview).map(({ subject, text }) => `${subject}: ${text}.`),
    loadText(activity),
    ...alignTables(RANKINGS.map((ranking) => rankingTable(activity, ranking, rowsMax, sortOrder))),
    ...alignTables([{ head, rows: rows.filter(([, watchers]) => watchers !== "0").slice(0, rowsMax) }]),
    ...alignTables([throttlingTable(activity, rowsMax), quotaTable(details.quotas, rowsMax)]),
    ...alignTables([slowRequestTable(activity, rowsMax)]),
  ].map(printable);
}

/** Gives the columns of all tables the same widths, and leaves out empty tables. */
function alignTables(tables: readonly TextTable[]): string[] {
  const lines = tables
    .filter(({ rows }) => rows.length > 0)
    .flatMap(({ head, rows }) => [[], head.map((title) => title.toUpperCase()), ...rows])
    .map((cells) => cells.map(printable));
  const columnWidth = (column: number): number => maxOf(lines.map((cells) => cells[column]?.length ?? 0));
  return lines.map((cells) =>
    cells
      .map((cell, column) => cell.padEnd(columnWidth(column)))
      .join("  ")
      .trimEnd(),
  );
}

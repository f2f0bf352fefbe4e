import { pause, printable } from "@quorate/base";
import { QuorateError, type QuorateClient } from "@quorate/client";
import { clockText, type ClusterEvent } from "@quorate/inspection";
import type { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { wantsJson, parseOutputFormat, table, textLines } from "../../output/output-format";
import { explainLack, sinceTime } from "./inspection-flags";

interface EventsFlags extends OutputFlags {
  readonly since?: string;
  readonly follow?: boolean;
}

const EVERY_MS = 1000;
/** A sum that grows is printed again after this time. */
const SUM_AGAIN_MS = 60_000;

/** `quorate events`: the timeline. */
export function eventsCommand(): Command {
  return clusterCommand("events")
    .description(
      "show the cluster's timeline: elections, membership changes, healing, alarms, compactions, backups, refused requests",
    )
    .option(
      "--since <time>",
      "only what happened since this time: 30m, 2h, or a time such as 2026-01-31T12:00:00Z",
    )
    .option("-f, --follow", "go on printing new events, until Ctrl-C; with -w json, one event a line")
    .action(async (flags: EventsFlags) => {
      const isJson = wantsJson(flags);
      const since = flags.since === undefined ? 0 : sinceTime(flags.since, Date.now());
      const { stdout, stderr } = process;
      await withClient({ ...flags, healthIsEnough: true }, async (client) => {
        const timeline = await client.inspection.events({ since }).catch(explainLack);
        const { events } = timeline;
        if (flags.follow === true)
          return follow(client, since, events, isJson ? (event) => JSON.stringify(event) : eventLine);
        if (isJson) stdout.write(textLines([JSON.stringify(timeline)]));
        else if (events.length === 0) stderr.write("The timeline has no such events.\n");
        else if (parseOutputFormat(flags.writeOut) === "table")
          stdout.write(
            table(
              ["TIME", "KIND", "EVENT"],
              events.map(({ time, kind, text }) => [clockText(time), kind, text]),
            ),
          );
        else stdout.write(textLines(events.map(eventLine)));
      });
    });
}

function eventLine({ time, kind, text }: ClusterEvent): string {
  return printable(`${clockText(time)}  ${kind.padEnd(15)}  ${text}`);
}

/** It goes on while the cluster is in trouble, because people watch it exactly then. */
async function follow(
  client: QuorateClient,
  since: number,
  first: readonly ClusterEvent[],
  lineOf: (event: ClusterEvent) => string,
): Promise<never> {
  const printed = new Map<string, { readonly count: number | undefined; readonly at: number }>();
  let isAnswering = true;
  for (let events = first; ;) {
    const at = performance.now();
    const news = events.filter(({ id, count }) => {
      const last = printed.get(id);
      return last === undefined || (last.count !== count && at - last.at >= SUM_AGAIN_MS);
    });
    for (const { id, count } of news) printed.set(id, { count, at });
    if (news.length > 0) process.stdout.write(textLines(news.map(lineOf)));
    await pause(EVERY_MS);
    try {
      // Always from the same time, because a member that comes back may bring old events.
      ({ events } = await client.inspection.events({ since }));
      isAnswering = true;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      if (isAnswering) process.stderr.write(`No answer: ${printable(error.message)}. Asking again.\n`);
      isAnswering = false;
    }
  }
}

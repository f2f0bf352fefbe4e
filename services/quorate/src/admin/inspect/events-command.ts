import { pause, printable } from "@quorate/base";
import { QuorateError, type QuorateClient } from "@quorate/client";
import { formatUtcSecond, type ClusterEvent } from "@quorate/inspection";
import type { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { wantsJson, parseOutputFormat, table, textLines } from "../../output/output-format";
import { explainIfEtcd, parseSinceFlag } from "./inspection-flags";

interface EventsFlags extends OutputFlags {
  readonly since?: string;
  readonly follow?: boolean;
}

const POLL_INTERVAL_MS = 1000;
/**
 * The cluster aggregates repeated events into one event with a count. With `--follow`, an event whose count
 * has grown is printed again, but at most once in this interval.
 */
const REPRINT_INTERVAL_MS = 60_000;

/**
 * `quorate events`: prints the cluster's timeline of elections, membership changes, alarms and other events.
 */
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
      const sinceEpochMs = flags.since === undefined ? 0 : parseSinceFlag(flags.since, Date.now());
      const { stdout, stderr } = process;
      await withClient({ ...flags, healthIsEnough: true }, async (client) => {
        const timeline = await client.inspection.events({ since: sinceEpochMs }).catch(explainIfEtcd);
        const { events } = timeline;
        if (flags.follow === true)
          return followEvents(
            client,
            sinceEpochMs,
            events,
            isJson ? (event) => JSON.stringify(event) : eventLine,
          );
        if (isJson) stdout.write(textLines([JSON.stringify(timeline)]));
        else if (events.length === 0) stderr.write("The timeline has no such events.\n");
        else if (parseOutputFormat(flags.writeOut) === "table")
          stdout.write(
            table(
              ["TIME", "KIND", "EVENT"],
              events.map(({ time, kind, text }) => [formatUtcSecond(time), kind, text]),
            ),
          );
        else stdout.write(textLines(events.map(eventLine)));
      });
    });
}

function eventLine({ time, kind, text }: ClusterEvent): string {
  return printable(`${formatUtcSecond(time)}  ${kind.padEnd(15)}  ${text}`);
}

/**
 * Polls the event timeline and prints new events, until interrupted. Polling continues after errors, because
 * people follow the timeline precisely when the cluster is in trouble.
 */
async function followEvents(
  client: QuorateClient,
  sinceEpochMs: number,
  initialEvents: readonly ClusterEvent[],
  formatEvent: (event: ClusterEvent) => string,
): Promise<never> {
  const printedEventsById = new Map<
    string,
    { readonly count: number | undefined; readonly printedAt: number }
  >();
  let didLastPollSucceed = true;
  for (let events = initialEvents; ;) {
    const now = performance.now();
    const eventsToPrint = events.filter(({ id, count }) => {
      const lastPrint = printedEventsById.get(id);
      return (
        lastPrint === undefined ||
        (lastPrint.count !== count && now - lastPrint.printedAt >= REPRINT_INTERVAL_MS)
      );
    });
    for (const { id, count } of eventsToPrint) printedEventsById.set(id, { count, printedAt: now });
    if (eventsToPrint.length > 0) process.stdout.write(textLines(eventsToPrint.map(formatEvent)));
    await pause(POLL_INTERVAL_MS);
    try {
      // Always query from the same start time, because a member that comes back online may add old events.
      ({ events } = await client.inspection.events({ since: sinceEpochMs }));
      didLastPollSucceed = true;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      if (didLastPollSucceed) process.stderr.write(`No answer: ${printable(error.message)}. Asking again.\n`);
      didLastPollSucceed = false;
    }
  }
}

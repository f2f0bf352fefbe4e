// Builds the tables of recent activity that the web UI and `quorate top` both show.
import {
  RANKING_WINDOW_SECONDS,
  RANKING_ROWS_MAX,
  sortedLoads,
  sumLoads,
  WAITS,
  type Activity,
  type LoadOrder,
  type NamedLoad,
  type Ranking,
  type Wait,
  type Waits,
} from "./activity";
import { durationText, numberText, percentText, truncateText, sizeText } from "./amounts";
import { keyLabel } from "./key-text";
import type { NamedWatchers } from "./watchers";

export interface TextTable {
  /** The column titles. */
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

const RANKING_TITLES: Readonly<Record<Ranking, string>> = {
  connections: "Client",
  services: "Service",
  hosts: "Host",
  users: "User",
  prefixes: "Prefix",
  operations: "Operation",
};

export function loadText({ total }: Activity): string {
  const [requestRateText, writeRateText] = [total.requests, total.writes - total.failedWrites].map((count) =>
    numberText(count / RANKING_WINDOW_SECONDS),
  );
  return `${requestRateText} requests a second, ${writeRateText} of them successful writes, in the last ${RANKING_WINDOW_SECONDS} seconds.`;
}

/**
 * Builds the table of one ranking (such as the busiest clients or prefixes), with at most `rowsMax` rows. One
 * additional row sums up the omitted entries.
 */
export function rankingTable(
  { rankings, total }: Activity,
  ranking: Ranking,
  rowsMax: number,
  sortBy: LoadOrder = "requests",
): TextTable {
  const hasKeyColumn = ranking === "connections";
  const sorted = sortedLoads(rankings[ranking], sortBy);
  const omittedLoads = sorted.slice(rowsMax);
  // A ranking keeps only its busiest entries. If it is full, it may have dropped others already, so the
  // number of omitted entries is only a lower bound.
  const omittedLabel = `(${sorted.length >= RANKING_ROWS_MAX ? "at least " : ""}${omittedLoads.length} more)`;
  const shownLoads: NamedLoad[] = [
    ...sorted.slice(0, rowsMax),
    ...(omittedLoads.length === 0 ? [] : [{ name: omittedLabel, ...sumLoads(omittedLoads) }]),
  ];
  return {
    head: [
      RANKING_TITLES[ranking],
      "Share",
      "Requests/s",
      "Writes/s",
      "Bytes/s",
      ...(hasKeyColumn ? ["Recent key"] : []),
    ],
    rows: shownLoads.map((load) => [
      ranking === "prefixes" ? keyLabel(load.name) : truncateText(load.name),
      percentText(load[sortBy], total[sortBy]),
      numberText(load.requests / RANKING_WINDOW_SECONDS),
      numberText((load.writes - load.failedWrites) / RANKING_WINDOW_SECONDS),
      sizeText(load.bytes / RANKING_WINDOW_SECONDS),
      ...(hasKeyColumn ? [keyLabel(load.key ?? "", 60)] : []),
    ]),
  };
}

/**
 * Builds the table of watcher counts. NATS clients connect their watches directly to fan-out processes, and
 * are listed by client name. The watchers of all other clients are listed by gateway.
 */
export function watcherTable({
  natsWatchers,
  gateways,
}: {
  readonly natsWatchers: readonly NamedWatchers[];
  readonly gateways: readonly (NamedWatchers & { readonly watchLag: number })[];
}): TextTable {
  return {
    head: ["Service or gateway", "Watchers", "Revisions behind"],
    rows: [
      ...natsWatchers.map(({ name, watchers }) => [name, numberText(watchers), ""]),
      ...gateways.map(({ name, watchers, watchLag }) => [
        `gateway ${name}`,
        numberText(watchers),
        numberText(watchLag),
      ]),
    ],
  };
}

export function slowRequestTable({ slow: slowRequests }: Activity, rowsMax: number): TextTable {
  return {
    head: ["Slow request", "Took", "Waited longest for", "Client", "When"],
    rows: slowRequests
      .slice(0, rowsMax)
      .map(({ operation, key, ms, waits: waitMsByStage, client, secondsAgo }) => [
        `${operation} ${keyLabel(key, 50)}`,
        `${numberText(ms)} ms`,
        describeLongestWait(waitMsByStage),
        client,
        `${durationText(secondsAgo)} ago`,
      ]),
  };
}

export function throttlingTable({ slowed: throttledEntries }: Activity, rowsMax: number): TextTable {
  const formatRate = (count: number): string => numberText(count / RANKING_WINDOW_SECONDS);
  return {
    head: ["Slowed down", "Over quota/s", "Overload/s", "Delayed/s", "Mean delay"],
    rows: throttledEntries
      .slice(0, rowsMax)
      .map(({ kind, name, overQuota, overloaded, delayed, waitedMs }) => [
        truncateText(`${kind} ${name}`, 60),
        formatRate(overQuota),
        formatRate(overloaded),
        formatRate(delayed),
        delayed === 0 ? "" : `${numberText(waitedMs / delayed)} ms`,
      ]),
  };
}

function describeLongestWait(waitMsByStage: Waits): string {
  const [[stage, ms] = ["network", 0]] = Object.entries(waitMsByStage).sort(([, a], [, b]) => b - a);
  return `${WAITS[stage as Wait]} (${numberText(ms)} ms)`;
}

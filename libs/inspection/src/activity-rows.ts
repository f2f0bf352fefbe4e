// The tables that the page and `quorate top` share.
import {
  RANKED_SECONDS,
  ROWS_MAX,
  sortedLoads,
  totalOf,
  WAITS,
  type Activity,
  type LoadOrder,
  type NamedLoad,
  type Ranking,
  type Wait,
  type Waits,
} from "./activity";
import { durationText, numberText, shareText, shortened, sizeText } from "./amounts";
import { keyLabel } from "./key-text";
import type { NamedWatchers } from "./watchers";

export interface TextTable {
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

const TITLES: Readonly<Record<Ranking, string>> = {
  connections: "Client",
  services: "Service",
  hosts: "Host",
  users: "User",
  prefixes: "Prefix",
  operations: "Operation",
};

export function loadText({ total }: Activity): string {
  const [requests, writes] = [total.requests, total.writes - total.failedWrites].map((count) =>
    numberText(count / RANKED_SECONDS),
  );
  return `${requests} requests a second, ${writes} of them successful writes, in the last ${RANKED_SECONDS} seconds.`;
}

/** Returns the first rows of a ranking. If it has more, a last row adds them up. */
export function rankingTable(
  { rankings, total }: Activity,
  ranking: Ranking,
  rowsMax: number,
  order: LoadOrder = "requests",
): TextTable {
  const hasKeys = ranking === "connections";
  const sorted = sortedLoads(rankings[ranking], order);
  const rest = sorted.slice(rowsMax);
  // A full ranking has dropped the quietest names.
  const restName = `(${sorted.length >= ROWS_MAX ? "at least " : ""}${rest.length} more)`;
  const shown: NamedLoad[] = [
    ...sorted.slice(0, rowsMax),
    ...(rest.length === 0 ? [] : [{ name: restName, ...totalOf(rest) }]),
  ];
  return {
    head: [TITLES[ranking], "Share", "Requests/s", "Writes/s", "Bytes/s", ...(hasKeys ? ["Recent key"] : [])],
    rows: shown.map((load) => [
      ranking === "prefixes" ? keyLabel(load.name) : shortened(load.name),
      shareText(load[order], total[order]),
      numberText(load.requests / RANKED_SECONDS),
      numberText((load.writes - load.failedWrites) / RANKED_SECONDS),
      sizeText(load.bytes / RANKED_SECONDS),
      ...(hasKeys ? [keyLabel(load.key ?? "", 60)] : []),
    ]),
  };
}

/** NATS clients watch at fan-outs, and are listed by name. All other clients are listed by their gateway. */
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

export function slowTable({ slow }: Activity, rowsMax: number): TextTable {
  return {
    head: ["Slow request", "Took", "Waited longest for", "Client", "When"],
    rows: slow
      .slice(0, rowsMax)
      .map(({ operation, key, ms, waits, client, secondsAgo }) => [
        `${operation} ${keyLabel(key, 50)}`,
        `${numberText(ms)} ms`,
        longestWait(waits),
        client,
        `${durationText(secondsAgo)} ago`,
      ]),
  };
}

export function slowedTable({ slowed }: Activity, rowsMax: number): TextTable {
  const rate = (count: number): string => numberText(count / RANKED_SECONDS);
  return {
    head: ["Slowed down", "Over quota/s", "Overload/s", "Delayed/s", "Mean delay"],
    rows: slowed
      .slice(0, rowsMax)
      .map(({ kind, name, overQuota, overloaded, delayed, waitedMs }) => [
        shortened(`${kind} ${name}`, 60),
        rate(overQuota),
        rate(overloaded),
        rate(delayed),
        delayed === 0 ? "" : `${numberText(waitedMs / delayed)} ms`,
      ]),
  };
}

function longestWait(waits: Waits): string {
  const [[step, ms] = ["network", 0]] = Object.entries(waits).sort(([, a], [, b]) => b - a);
  return `${WAITS[step as Wait]} (${numberText(ms)} ms)`;
}

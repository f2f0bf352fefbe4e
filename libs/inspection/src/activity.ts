import { mergeLatencies, type Latencies } from "./latencies";

/**
 * The time window over which the rankings (the busiest clients, users, prefixes and so on) are computed, in
 * seconds.
 */
export const RANKING_WINDOW_SECONDS = 10;
/** How many seconds of history the charts and the list of slow requests cover. */
export const ACTIVITY_HISTORY_SECONDS = 300;
/**
 * The maximum number of rows that a ranking keeps for each sort order. The same limit applies to the list of
 * slow requests.
 */
export const RANKING_ROWS_MAX = 20;

/** The dimensions by which the request load is ranked. */
export const RANKINGS = ["connections", "services", "hosts", "users", "prefixes", "operations"] as const;
export type Ranking = (typeof RANKINGS)[number];

/** The metrics by which a ranking of the request load can be sorted. */
export const LOAD_ORDERS = ["requests", "writes", "bytes"] as const;
export type LoadOrder = (typeof LOAD_ORDERS)[number];

/** The load of the last ten seconds: counts of requests, and their size. */
export interface Load {
  readonly requests: number;
  /** The requests that tried to write, whatever their outcome. */
  readonly writes: number;
  /** How many of `writes` failed. */
  readonly failedWrites: number;
  /** The total size of the requests and their responses, in bytes. */
  readonly bytes: number;
}

/** The load of one client, service, user, prefix or operation. */
export interface NamedLoad extends Load {
  readonly name: string;
  /** The beginning of a key that the connection has recently used. Set only in the ranking of connections. */
  readonly key?: string | undefined;
}

/** The statistics of the requests that ended within one second. */
export interface Second {
  readonly secondsAgo: number;
  readonly requests: number;
  /** The requests that tried to write, whatever their outcome. */
  readonly writes: number;
  /** The number of requests that failed, reads and writes together. */
  readonly failed: number;
  /** How many of `writes` failed. */
  readonly failedWrites: number;
  /** The sum of the requests' latencies. */
  readonly totalMs: number;
  readonly longestMs: number;
  readonly latencies?: Latencies | undefined;
}

/** The stages in which a request can wait, each with a description of what it waits for. */
export const WAITS = {
  queue: "a leader, or earlier requests",
  network: "the member's answer",
  disk: "the leader's disk",
  majority: "a majority of the members",
  apply: "being applied",
  read: "reading the keys",
} as const;
export type Wait = keyof typeof WAITS;

/** How long a request has waited in each stage, in milliseconds. */
export type Waits = { readonly [step in Wait]?: number };

/** A request that took 100 ms or longer. */
export interface SlowRequest {
  readonly secondsAgo: number;
  readonly operation: string;
  /** The beginning of the request's first key. */
  readonly key: string;
  readonly client: string;
  readonly user: string;
  /** The request's latency, in milliseconds. */
  readonly ms: number;
  readonly waits: Waits;
}

/** A request that waits this long in a gateway's queue counts as delayed. */
export const DELAY_THRESHOLD_MS = 20;

/** Throttling counters: how many requests were delayed or refused. */
export interface Setbacks {
  /** The number of requests that waited at least `DELAY_THRESHOLD_MS` in a gateway's queue. */
  readonly delayed: number;
  /** The sum of the times that the delayed requests waited. */
  readonly waitedMs: number;
  /** The requests that were refused with "too many requests". */
  readonly overloaded: number;
  /** The number of requests that were refused because of a quota. */
  readonly overQuota: number;
}

/** The throttling of one client, user or prefix in the last ten seconds. */
export interface Slowed extends Setbacks {
  readonly kind: "client" | "user" | "prefix";
  readonly name: string;
}

/** Statistics of the recent requests for keys and leases. */
export interface Activity {
  readonly total: Load;
  /**
   * The busiest connections, users, prefixes and so on. Each ranking is the union of the top 20 by requests,
   * by writes and by bytes, and is sorted by requests. The ranking `services` lists the NATS clients that
   * have a name.
   */
  readonly rankings: Readonly<Record<Ranking, readonly NamedLoad[]>>;
  /** The statistics per second, newest first. Seconds without requests are left out. */
  readonly seconds: readonly Second[];
  /** The slowest request of each second that had a slow request, newest first. */
  readonly slow: readonly SlowRequest[];
  /** The throttled clients, users and prefixes, sorted by refusals and then by total delay. */
  readonly slowed: readonly Slowed[];
}

/**
 * A gateway's activity report that is older than this is left out of the rankings. A busy gateway reports
 * every second, so an older report comes from a gateway that has exited.
 */
const REPORT_AGE_SECONDS_MAX = 3;

/** Adds up the activity of several gateways. */
export function mergeActivity(
  reports: readonly { readonly activity: Activity; readonly ageSeconds: number }[],
): Activity {
  const freshReports = reports.filter(({ ageSeconds }) => ageSeconds <= REPORT_AGE_SECONDS_MAX);
  const mergeByAge = <T extends Second | SlowRequest>(select: (activity: Activity) => readonly T[]): T[] =>
    reports
      .flatMap(({ activity, ageSeconds }) =>
        select(activity).map((sample) => ({ ...sample, secondsAgo: sample.secondsAgo + ageSeconds })),
      )
      .filter(({ secondsAgo }) => secondsAgo <= ACTIVITY_HISTORY_SECONDS)
      .sort((a, b) => a.secondsAgo - b.secondsAgo);
  return {
    total: sumLoads(freshReports.map(({ activity }) => activity.total)),
    rankings: mapRankings((ranking) =>
      mergeLoads(freshReports.flatMap(({ activity }) => activity.rankings[ranking])),
    ),
    seconds: mergePerSecondStats(mergeByAge(({ seconds }) => seconds)),
    slow: mergeByAge(({ slow }) => slow).slice(0, RANKING_ROWS_MAX),
    slowed: mostThrottled(freshReports.flatMap(({ activity }) => activity.slowed)),
  };
}

export function mapRankings<T>(create: (ranking: Ranking) => T): Record<Ranking, T> {
  return Object.fromEntries(RANKINGS.map((ranking) => [ranking, create(ranking)])) as Record<Ranking, T>;
}

/**
 * Sums the request counts that have the same name, and returns the busiest entries (see {@link topLoads}).
 * The field `key` (a recently used key) is taken from the first entry of each name.
 */
export function mergeLoads(loads: readonly NamedLoad[]): NamedLoad[] {
  const sums = [...Map.groupBy(loads, ({ name }) => name)].map(([name, group]) => ({
    ...group[0],
    name,
    ...sumLoads(group),
  }));
  return topLoads(sums, RANKING_ROWS_MAX);
}

/**
 * Returns the union of the top `countMax` entries by requests, by writes and by bytes, sorted by requests.
 * Ranking by requests alone would let many busy readers hide a client that writes less often.
 */
export function topLoads(loads: readonly NamedLoad[], countMax: number): NamedLoad[] {
  const byRequests = sortedLoads(loads, "requests");
  if (loads.length <= countMax) return byRequests;
  const selected = new Set(LOAD_ORDERS.flatMap((order) => sortedLoads(byRequests, order).slice(0, countMax)));
  return byRequests.filter((load) => selected.has(load));
}

/** Sorts request counts by one metric, in descending order. The sort is stable. */
export function sortedLoads(loads: readonly NamedLoad[], sortBy: LoadOrder): NamedLoad[] {
  return loads.toSorted((a, b) => b[sortBy] - a[sortBy]);
}

/** Sums the throttling counters with the same kind and name, and returns the most throttled entries. */
export function mostThrottled(entries: readonly Slowed[]): Slowed[] {
  return [...Map.groupBy(entries, ({ kind, name }) => `${kind} ${name}`).values()]
    .map((group) => ({ ...group[0]!, ...sumThrottling(group) }))
    .sort(compareThrottling)
    .slice(0, RANKING_ROWS_MAX);
}

/**
 * Compares throttling counters, so that the entry with the most refused requests sorts first. Ties are broken
 * by the longer total delay.
 */
export function compareThrottling(a: Setbacks, b: Setbacks): number {
  return b.overloaded + b.overQuota - (a.overloaded + a.overQuota) || b.waitedMs - a.waitedMs;
}

export function sumThrottling(counters: readonly Setbacks[]): Setbacks {
  return {
    delayed: sumField(counters, "delayed"),
    waitedMs: sumField(counters, "waitedMs"),
    overloaded: sumField(counters, "overloaded"),
    overQuota: sumField(counters, "overQuota"),
  };
}

export function sumLoads(loads: readonly Load[]): Load {
  return {
    requests: sumField(loads, "requests"),
    writes: sumField(loads, "writes"),
    failedWrites: sumField(loads, "failedWrites"),
    bytes: sumField(loads, "bytes"),
  };
}

/** Divides the requests of a second into successful reads, successful writes and failures. */
export function countOutcomes({
  requests,
  writes,
  failed,
  failedWrites,
}: Second): Record<"reads" | "writes" | "failed", number> {
  const successfulWrites = writes - failedWrites;
  return { reads: requests - successfulWrites - failed, writes: successfulWrites, failed };
}

function mergePerSecondStats(secondStats: readonly Second[]): Second[] {
  return [...Map.groupBy(secondStats, ({ secondsAgo }) => secondsAgo)].map(([secondsAgo, group]) => ({
    secondsAgo,
    requests: sumField(group, "requests"),
    writes: sumField(group, "writes"),
    failed: sumField(group, "failed"),
    failedWrites: sumField(group, "failedWrites"),
    totalMs: sumField(group, "totalMs"),
    longestMs: group.reduce((longest, { longestMs }) => Math.max(longest, longestMs), 0),
    latencies: mergeLatencies(group.map(({ latencies }) => latencies)),
  }));
}

function sumField<Field extends string>(
  items: readonly Readonly<Record<Field, number>>[],
  field: Field,
): number {
  return items.reduce((total, item) => total + item[field], 0);
}

import { totalLatencies, type Latencies } from "./latencies";

/** Rankings count the requests of this many seconds. */
export const RANKED_SECONDS = 10;
/** Charts and slow requests reach back this many seconds. */
export const KEPT_SECONDS = 300;
/** Rows of a ranking in each of its orders, and of the list of slow requests. */
export const ROWS_MAX = 20;

export const RANKINGS = ["connections", "services", "hosts", "users", "prefixes", "operations"] as const;
export type Ranking = (typeof RANKINGS)[number];

/** The figures by which a ranking can be sorted. */
export const LOAD_ORDERS = ["requests", "writes", "bytes"] as const;
export type LoadOrder = (typeof LOAD_ORDERS)[number];

/** The requests of the last ten seconds. */
export interface Load {
  readonly requests: number;
  /** The requests that tried to write, whatever their outcome. */
  readonly writes: number;
  /** The part of `writes` that failed. */
  readonly failedWrites: number;
  /** Bytes of requests and answers. */
  readonly bytes: number;
}

/** The load of one client, service, user, prefix or operation. */
export interface NamedLoad extends Load {
  readonly name: string;
  /** For a connection: the beginning of a key that it has just used. */
  readonly key?: string | undefined;
}

/** The requests that ended within one second. */
export interface Second {
  readonly secondsAgo: number;
  readonly requests: number;
  /** The requests that tried to write, whatever their outcome. */
  readonly writes: number;
  readonly failed: number;
  /** The part of `writes` that failed. */
  readonly failedWrites: number;
  /** The sum of their latencies. */
  readonly totalMs: number;
  readonly longestMs: number;
  readonly latencies?: Latencies | undefined;
}

/** The steps in which a request can wait, and what it waits for there. */
export const WAITS = {
  queue: "a leader, or earlier requests",
  network: "the member's answer",
  disk: "the leader's disk",
  majority: "a majority of the members",
  apply: "being applied",
  read: "reading the keys",
} as const;
export type Wait = keyof typeof WAITS;

/** Milliseconds by step. */
export type Waits = { readonly [step in Wait]?: number };

/** A request that took 100 ms or longer. */
export interface SlowRequest {
  readonly secondsAgo: number;
  readonly operation: string;
  /** The beginning of its first key. */
  readonly key: string;
  readonly client: string;
  readonly user: string;
  readonly ms: number;
  readonly waits: Waits;
}

/** A request that waits this long in a gateway's queue counts as delayed. */
export const DELAYED_MS = 20;

/** How often requests were delayed or refused. */
export interface Setbacks {
  readonly delayed: number;
  /** The sum of the times that the delayed requests waited. */
  readonly waitedMs: number;
  /** Refused with "too many requests". */
  readonly overloaded: number;
  readonly overQuota: number;
}

/** The setbacks of one client, user or prefix in the last ten seconds. */
export interface Slowed extends Setbacks {
  readonly kind: "client" | "user" | "prefix";
  readonly name: string;
}

/** The recent requests for keys and leases. */
export interface Activity {
  readonly total: Load;
  /** The 20 with the most requests, writes and bytes, sorted by requests. `services` are the NATS clients with a name. */
  readonly rankings: Readonly<Record<Ranking, readonly NamedLoad[]>>;
  /** Newest first. Seconds without requests are left out. */
  readonly seconds: readonly Second[];
  /** The slowest request of a second, newest first. */
  readonly slow: readonly SlowRequest[];
  /** The most refused come first, then the longest delayed. */
  readonly slowed: readonly Slowed[];
}

/** A busy gateway reports every second, so older rankings are those of a gateway that has ended. */
const CURRENT_SECONDS = 3;

/** Adds up the activity of several gateways. */
export function mergeActivity(
  reports: readonly { readonly activity: Activity; readonly ageSeconds: number }[],
): Activity {
  const current = reports.filter(({ ageSeconds }) => ageSeconds <= CURRENT_SECONDS);
  const aged = <T extends Second | SlowRequest>(of: (activity: Activity) => readonly T[]): T[] =>
    reports
      .flatMap(({ activity, ageSeconds }) =>
        of(activity).map((each) => ({ ...each, secondsAgo: each.secondsAgo + ageSeconds })),
      )
      .filter(({ secondsAgo }) => secondsAgo <= KEPT_SECONDS)
      .sort((a, b) => a.secondsAgo - b.secondsAgo);
  return {
    total: totalOf(current.map(({ activity }) => activity.total)),
    rankings: byRanking((ranking) => busiest(current.flatMap(({ activity }) => activity.rankings[ranking]))),
    seconds: mergeSeconds(aged(({ seconds }) => seconds)),
    slow: aged(({ slow }) => slow).slice(0, ROWS_MAX),
    slowed: mostSlowed(current.flatMap(({ activity }) => activity.slowed)),
  };
}

export function byRanking<T>(make: (ranking: Ranking) => T): Record<Ranking, T> {
  return Object.fromEntries(RANKINGS.map((ranking) => [ranking, make(ranking)])) as Record<Ranking, T>;
}

/** Adds up loads with the same name, and returns the {@link heaviest}. Each keeps its first key. */
export function busiest(loads: readonly NamedLoad[]): NamedLoad[] {
  const sums = [...Map.groupBy(loads, ({ name }) => name)].map(([name, same]) => ({
    ...same[0],
    name,
    ...totalOf(same),
  }));
  return heaviest(sums, ROWS_MAX);
}

/** Returns the first `countMax` loads in each order, sorted by requests. So many fast readers can't hide a slow writer. */
export function heaviest(loads: readonly NamedLoad[], countMax: number): NamedLoad[] {
  const byRequests = sortedLoads(loads, "requests");
  if (loads.length <= countMax) return byRequests;
  const kept = new Set(LOAD_ORDERS.flatMap((order) => sortedLoads(byRequests, order).slice(0, countMax)));
  return byRequests.filter((load) => kept.has(load));
}

/** The greatest come first. Equal ones keep their order. */
export function sortedLoads(loads: readonly NamedLoad[], order: LoadOrder): NamedLoad[] {
  return loads.toSorted((a, b) => b[order] - a[order]);
}

/** Adds up the setbacks with the same kind and name, and returns the worst. */
export function mostSlowed(all: readonly Slowed[]): Slowed[] {
  return [...Map.groupBy(all, ({ kind, name }) => `${kind} ${name}`).values()]
    .map((same) => ({ ...same[0]!, ...totalSetbacks(same) }))
    .sort(bySetbacks)
    .slice(0, ROWS_MAX);
}

export function bySetbacks(a: Setbacks, b: Setbacks): number {
  return b.overloaded + b.overQuota - (a.overloaded + a.overQuota) || b.waitedMs - a.waitedMs;
}

export function totalSetbacks(all: readonly Setbacks[]): Setbacks {
  return {
    delayed: sum(all, "delayed"),
    waitedMs: sum(all, "waitedMs"),
    overloaded: sum(all, "overloaded"),
    overQuota: sum(all, "overQuota"),
  };
}

export function totalOf(loads: readonly Load[]): Load {
  return {
    requests: sum(loads, "requests"),
    writes: sum(loads, "writes"),
    failedWrites: sum(loads, "failedWrites"),
    bytes: sum(loads, "bytes"),
  };
}

/** Divides the requests of a second into successful reads, successful writes and failures. */
export function outcomesOf({
  requests,
  writes,
  failed,
  failedWrites,
}: Second): Record<"reads" | "writes" | "failed", number> {
  const written = writes - failedWrites;
  return { reads: requests - written - failed, writes: written, failed };
}

function mergeSeconds(seconds: readonly Second[]): Second[] {
  return [...Map.groupBy(seconds, ({ secondsAgo }) => secondsAgo)].map(([secondsAgo, same]) => ({
    secondsAgo,
    requests: sum(same, "requests"),
    writes: sum(same, "writes"),
    failed: sum(same, "failed"),
    failedWrites: sum(same, "failedWrites"),
    totalMs: sum(same, "totalMs"),
    longestMs: same.reduce((longest, { longestMs }) => Math.max(longest, longestMs), 0),
    latencies: totalLatencies(same.map(({ latencies }) => latencies)),
  }));
}

function sum<Field extends string>(items: readonly Readonly<Record<Field, number>>[], field: Field): number {
  return items.reduce((total, item) => total + item[field], 0);
}

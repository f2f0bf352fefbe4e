/** Rankings count the requests of this many seconds. */
export const RANKED_SECONDS = 10;
/** Charts and slow requests reach back this many seconds. */
export const KEPT_SECONDS = 300;
/** Rows of a ranking, and of the list of slow requests. */
export const ROWS_MAX = 20;

export const RANKINGS = ["connections", "hosts", "users", "prefixes", "operations"] as const;
export type Ranking = (typeof RANKINGS)[number];

/** The requests of the last ten seconds. */
export interface Load {
  readonly requests: number;
  readonly writes: number;
  /** Bytes of requests and answers. */
  readonly bytes: number;
}

/** The load of one client, user, prefix or operation. */
export interface NamedLoad extends Load {
  readonly name: string;
  /** For a connection: the beginning of a key that it has just used. */
  readonly key?: string | undefined;
}

/** The requests that ended within one second. */
export interface Second {
  readonly secondsAgo: number;
  readonly requests: number;
  readonly writes: number;
  readonly failed: number;
  /** The sum of their latencies. */
  readonly totalMs: number;
  readonly longestMs: number;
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

/** The recent requests for keys and leases. */
export interface Activity {
  readonly total: Load;
  /** The busiest come first. */
  readonly rankings: Readonly<Record<Ranking, readonly NamedLoad[]>>;
  /** Newest first. Seconds without requests are left out. */
  readonly seconds: readonly Second[];
  /** The slowest request of a second, newest first. */
  readonly slow: readonly SlowRequest[];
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
  };
}

export function byRanking<T>(make: (ranking: Ranking) => T): Record<Ranking, T> {
  return Object.fromEntries(RANKINGS.map((ranking) => [ranking, make(ranking)])) as Record<Ranking, T>;
}

/** Adds up loads with the same name, and returns those with the most requests. Each keeps its first key. */
export function busiest(loads: readonly NamedLoad[]): NamedLoad[] {
  return [...Map.groupBy(loads, ({ name }) => name)]
    .map(([name, same]) => ({ ...same[0], name, ...totalOf(same) }))
    .sort((a, b) => b.requests - a.requests)
    .slice(0, ROWS_MAX);
}

export function totalOf(loads: readonly Load[]): Load {
  return { requests: sum(loads, "requests"), writes: sum(loads, "writes"), bytes: sum(loads, "bytes") };
}

function mergeSeconds(seconds: readonly Second[]): Second[] {
  return [...Map.groupBy(seconds, ({ secondsAgo }) => secondsAgo)].map(([secondsAgo, same]) => ({
    secondsAgo,
    requests: sum(same, "requests"),
    writes: sum(same, "writes"),
    failed: sum(same, "failed"),
    totalMs: sum(same, "totalMs"),
    longestMs: same.reduce((longest, { longestMs }) => Math.max(longest, longestMs), 0),
  }));
}

function sum<Field extends string>(items: readonly Readonly<Record<Field, number>>[], field: Field): number {
  return items.reduce((total, item) => total + item[field], 0);
}

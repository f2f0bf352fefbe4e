/**
 * Matches what a broker logs when the other side of a route speaks HTTP. Open routes have no login, so
 * "authentication error" means that too.
 */
const SPEAKS_HTTP = / - rid:\d+ - (?:authentication error|Router parser ERROR.*(?:TTP\/1|ET \/))/;
/** Matches what a broker logs when the other one has locked its routes. */
const LOCKED_OUT = / - rid:\d+ - Route Error '?Authorization Violation/;
const OTHER_CLUSTER = /cluster name "(.*)" does not match "(.*)"/;
const ABOUT_CLIENT = / - [cw]id:\d+ - /;
/**
 * Matches a connection that only carries a message: a member of another cluster has put its claim into the
 * cluster name.
 */
const CLAIM_ANNOUNCEMENT = /cluster name .*"claim~/;
/** Matches the line that a broker logs after the one that names both clusters. */
const CONFLICT = /cluster name from remote server conflicts|Cluster Name Conflict/;
const FAILED_ROUTE = /^Error trying to connect to route|TLS route handshake error/;
/** The parts of a line that differ between two attempts. */
const ATTEMPT_DETAILS = /:\d+ - rid:\d+| \(attempt \d+\)|:\d+(?=->)|(?<=->\S+):\d+/g;
const LOG_REPEAT_MS = 5 * 60_000;
const PROBLEMS_MAX = 100;
/** How long a refusal counts as recent. A broker that is refused dials again every second. */
const RECENT_REFUSAL_MS = 4000;

export interface RouteProblem {
  readonly level: "debug" | "info" | "warn";
  readonly text: string;
}

/**
 * Rate-limits the broker's log lines about routes. A broker complains about each attempt to connect to
 * another one, many times a second. Each problem is logged only once in a while.
 */
export class RouteProblems {
  /** True while the broker refuses all other brokers. */
  isLocked = false;
  readonly #loggedAt = new Map<string, number>();
  readonly #refusedAt = new Map<string, number>();

  /**
   * Returns the names of the clusters whose brokers were refused recently, and the cluster name of the broker
   * that refused them.
   */
  refusedClusters(now: number): string[] {
    return [...this.#refusedAt].filter(([, at]) => now - at < RECENT_REFUSAL_MS).map(([name]) => name);
  }

  /** @returns What to log for a line of the broker, or `undefined` if the line is about something else. */
  classify(line: string, now: number): RouteProblem | undefined {
    if (this.#refusedAt.size >= PROBLEMS_MAX) this.#refusedAt.clear();
    // A client controls parts of the lines about it, and must not be able to fake a line about a peer.
    if (ABOUT_CLIENT.test(line)) return undefined;
    for (const name of OTHER_CLUSTER.exec(line)?.slice(1) ?? []) this.#refusedAt.set(name, now);
    if (CONFLICT.test(line) || CLAIM_ANNOUNCEMENT.test(line)) return { level: "debug", text: line };
    const problem = describeProblem(line, this.isLocked);
    if (problem === undefined) return undefined;
    if (now - (this.#loggedAt.get(problem.text) ?? -Infinity) < LOG_REPEAT_MS)
      return { level: "debug", text: line };
    if (this.#loggedAt.size >= PROBLEMS_MAX) this.#loggedAt.clear();
    this.#loggedAt.set(problem.text, now);
    return problem;
  }
}

function describeProblem(line: string, isLocked: boolean): RouteProblem | undefined {
  if (isLocked && SPEAKS_HTTP.test(line))
    return {
      level: "warn",
      text: "a connection to the peer URL is refused, because this member is alone in its cluster. Add a new member before you start it. If this cluster had other members, this one has lost its data: stop it",
    };
  if (LOCKED_OUT.test(line))
    return {
      level: "warn",
      text: "a peer refuses this member, because it is alone in its cluster. Add this member there with `quorate member add`",
    };
  if (SPEAKS_HTTP.test(line))
    return { level: "info", text: "a peer speaks HTTP, as etcd does. It is reached once it runs as Quorate" };
  const names = OTHER_CLUSTER.exec(line)?.slice(1).sort().join(" and ");
  if (names !== undefined)
    return {
      level: "warn",
      text: `a peer is kept out, because the clusters differ: ${names}. The id after a ~ is that of a recovered, restored or forced cluster`,
    };
  return FAILED_ROUTE.test(line) ? { level: "warn", text: line.replaceAll(ATTEMPT_DETAILS, "") } : undefined;
}

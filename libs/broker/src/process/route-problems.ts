/**
 * Matches what a broker logs when the other side of a route speaks HTTP. That includes "authentication
 * error": a broker that accepts routes demands no login for them, so this error also points to HTTP.
 */
const PEER_SPEAKS_HTTP_PATTERN =
  / - rid:\d+ - (?:authentication error|Router parser ERROR.*(?:TTP\/1|ET \/))/;
/** Matches what a broker logs when the remote broker is configured to refuse all routes. */
const ROUTE_REFUSED_PATTERN = / - rid:\d+ - Route Error '?Authorization Violation/;
const CLUSTER_NAME_MISMATCH_PATTERN = /cluster name "(.*)" does not match "(.*)"/;
const CLIENT_LOG_PATTERN = / - [cw]id:\d+ - /;
/**
 * Matches the log line for a route connection that was meant to be refused. A member of another cluster opens
 * such a connection only to pass a message. It puts the message into the cluster name of its CONNECT line,
 * after `claim~`.
 */
const CLAIM_ANNOUNCEMENT = /cluster name .*"claim~/;
/** Matches the redundant line that a broker logs after it has reported two different cluster names. */
const CLUSTER_CONFLICT_PATTERN = /cluster name from remote server conflicts|Cluster Name Conflict/;
const FAILED_ROUTE_PATTERN = /^Error trying to connect to route|TLS route handshake error/;
/**
 * Matches the parts of a log line that differ between two connection attempts, such as ports and attempt
 * numbers.
 */
const ATTEMPT_DETAILS_PATTERN = /:\d+ - rid:\d+| \(attempt \d+\)|:\d+(?=->)|(?<=->\S+):\d+/g;
const LOG_REPEAT_INTERVAL_MS = 5 * 60_000;
const TRACKED_PROBLEMS_MAX = 100;
/** How long a refusal counts as recent. A broker that is refused dials again every second. */
const RECENT_REFUSAL_MS = 4000;

export interface RouteProblem {
  readonly level: "debug" | "info" | "warn";
  readonly text: string;
}

/**
 * Rate-limits the broker's log lines about routes. A broker logs each failed attempt to connect to another
 * broker, many times a second. This class lets each problem through only once every few minutes.
 */
export class RouteProblems {
  /** True while the broker refuses all other brokers. */
  isLocked = false;
  readonly #loggedAtByProblem = new Map<string, number>();
  readonly #refusedAtByCluster = new Map<string, number>();

  /**
   * Returns the cluster names of the routes that were recently refused because the two brokers had different
   * cluster names. The names of both sides are included.
   */
  refusedClusters(now: number): string[] {
    return [...this.#refusedAtByCluster]
      .filter(([, refusedAt]) => now - refusedAt < RECENT_REFUSAL_MS)
      .map(([name]) => name);
  }

  /**
   * Returns the level and text with which to log a broker's log line about a route, or `undefined` if the
   * line is about something else.
   */
  classify(line: string, now: number): RouteProblem | undefined {
    if (this.#refusedAtByCluster.size >= TRACKED_PROBLEMS_MAX) this.#refusedAtByCluster.clear();
    // Lines about clients are ignored. A client controls parts of these lines, and must not be able to fake a
    // line about a peer.
    if (CLIENT_LOG_PATTERN.test(line)) return undefined;
    for (const name of CLUSTER_NAME_MISMATCH_PATTERN.exec(line)?.slice(1) ?? [])
      this.#refusedAtByCluster.set(name, now);
    if (CLUSTER_CONFLICT_PATTERN.test(line) || CLAIM_ANNOUNCEMENT.test(line))
      return { level: "debug", text: line };
    const problem = describeProblem(line, this.isLocked);
    if (problem === undefined) return undefined;
    if (now - (this.#loggedAtByProblem.get(problem.text) ?? -Infinity) < LOG_REPEAT_INTERVAL_MS)
      return { level: "debug", text: line };
    if (this.#loggedAtByProblem.size >= TRACKED_PROBLEMS_MAX) this.#loggedAtByProblem.clear();
    this.#loggedAtByProblem.set(problem.text, now);
    return problem;
  }
}

function describeProblem(line: string, isLocked: boolean): RouteProblem | undefined {
  if (isLocked && PEER_SPEAKS_HTTP_PATTERN.test(line))
    return {
      level: "warn",
      text: "a connection to the peer URL is refused, because this member is alone in its cluster. Add a new member before you start it. If this cluster had other members, this one has lost its data: stop it",
    };
  if (ROUTE_REFUSED_PATTERN.test(line))
    return {
      level: "warn",
      text: "a peer refuses this member, because it is alone in its cluster. Add this member there with `quorate member add`",
    };
  if (PEER_SPEAKS_HTTP_PATTERN.test(line))
    return { level: "info", text: "a peer speaks HTTP, as etcd does. It is reached once it runs as Quorate" };
  const clusterNames = CLUSTER_NAME_MISMATCH_PATTERN.exec(line)?.slice(1).sort().join(" and ");
  if (clusterNames !== undefined)
    return {
      level: "warn",
      text: `a peer is kept out, because the clusters differ: ${clusterNames}. The id after a ~ is that of a recovered, restored or forced cluster`,
    };
  return FAILED_ROUTE_PATTERN.test(line)
    ? { level: "warn", text: line.replaceAll(ATTEMPT_DETAILS_PATTERN, "") }
    : undefined;
}

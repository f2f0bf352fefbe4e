import type { MetricRegistry } from "@quorate/telemetry";

/** The limits that one client can reach, by their names in metrics. docs/reference/limits.md lists them. */
const CLIENT_LIMIT_NAMES = [
  "connections",
  "address-connections",
  "silent-connections",
  "first-bytes",
  "header-time",
  "header-bytes",
  "body-time",
  "incomplete-requests",
  "streams",
  "control-frames",
  "unread-answers",
  "memory",
  "waiting-requests",
  "history",
  "user-requests",
  "connection-requests",
  "login-attempts",
  "waiting-passwords",
] as const;

export type ClientLimit = (typeof CLIENT_LIMIT_NAMES)[number];

/** Counts how often clients have reached each limit. */
export class LimitCounters {
  readonly #counts = new Map<ClientLimit, number>(CLIENT_LIMIT_NAMES.map((limit) => [limit, 0]));

  readonly reached = (limit: ClientLimit): void => {
    this.#counts.set(limit, this.#counts.get(limit)! + 1);
  };

  /** @param connections Returns the number of client connections. */
  register(registry: MetricRegistry, connections: () => number): void {
    registry.observe("gauge", "quorate_gateway_connections", "Open connections of clients.", connections);
    registry.observe(
      "counter",
      "quorate_gateway_limits_reached_total",
      "Connections and requests that were refused or ended because their client had reached a limit.",
      () => Array.from(this.#counts, ([limit, value]) => ({ labels: { limit }, value })),
    );
  }
}

/** Called when a client reaches a limit. */
export type LimitListener = (limit: ClientLimit) => void;

import {
  compareThrottling,
  mostThrottled,
  RANKING_WINDOW_SECONDS,
  sumThrottling,
  type Setbacks,
  type Slowed,
} from "@quorate/inspection";
import { NAMES_MAX, OTHER_NAME, UNUSED_SECONDS } from "./named-totals";
import { NO_NAME } from "./prefix-names";

/** What delayed or refused requests are grouped by: client, user or prefix. */
type SlowedKind = Slowed["kind"];
/** The mutable counts of delayed and refused requests for one name. `at` is the second of the last update. */
type SlowedCounts = { -readonly [field in keyof Slowed]: Slowed[field] } & { at: number };

/** Why a request was refused. */
export type RefusalCause = "overloaded" | "overQuota";

const SLOWED_KINDS = ["client", "user", "prefix"] as const;
/** The maximum number of clients, users and prefixes that are counted in one second. */
const NAMES_PER_SECOND_MAX = 1000;

/** Counts the requests that were delayed or refused, by client, user and prefix, in bounded memory. */
export class SlowedClients {
  /** The counts of the current second, by kind and name. */
  readonly #currentSecondCounts = new Map<string, SlowedCounts>();
  #currentSecond = -Infinity;
  /** The completed seconds, the newest first. */
  #completedSeconds: { readonly at: number; readonly slowed: readonly Slowed[] }[] = [];
  readonly #totals = { user: new Map<string, SlowedCounts>(), prefix: new Map<string, SlowedCounts>() };

  /**
   * Counts a delayed or refused request.
   *
   * @param second A whole second of the clock.
   * @param waitedMs 0 if the request was not delayed.
   */
  add(
    second: number,
    names: Readonly<Record<SlowedKind, string>>,
    waitedMs: number,
    refusal?: RefusalCause,
  ): void {
    this.#advanceTo(second);
    const addRequestTo = (counts: SlowedCounts): void => {
      counts.at = second;
      counts.waitedMs += waitedMs;
      if (waitedMs > 0) counts.delayed += 1;
      if (refusal !== undefined) counts[refusal] += 1;
    };
    for (const kind of SLOWED_KINDS) {
      if (kind !== "client") addRequestTo(this.#totalOf(kind, names[kind]));
      if (names[kind] !== NO_NAME) addRequestTo(this.#currentCounts(kind, names[kind]));
    }
  }

  /**
   * Returns the clients, users and prefixes with the most delayed or refused requests in the ten seconds
   * before `currentSecond`.
   */
  recent(currentSecond: number): Slowed[] {
    this.#advanceTo(currentSecond);
    const seconds = this.#completedSeconds.filter(
      (second) => currentSecond - second.at <= RANKING_WINDOW_SECONDS,
    );
    return mostThrottled(seconds.flatMap(({ slowed }) => slowed));
  }

  /**
   * Returns the totals since the start. The overflow row `(other)` is always included, so that Prometheus
   * sees its first increase.
   */
  totals(kind: "user" | "prefix"): (Setbacks & { readonly name: string })[] {
    this.#totalOf(kind, OTHER_NAME);
    return [...this.#totals[kind].values()];
  }

  #advanceTo(second: number): void {
    if (second === this.#currentSecond) return;
    if (this.#currentSecondCounts.size > 0) {
      const mostSlowed = [...this.#currentSecondCounts.values()].sort(compareThrottling).slice(0, NAMES_MAX);
      const slowed = mostSlowed.map(({ at: _, ...counts }) => ({
        ...counts,
        waitedMs: Math.round(counts.waitedMs),
      }));
      this.#completedSeconds = [{ at: this.#currentSecond, slowed }, ...this.#completedSeconds].slice(
        0,
        RANKING_WINDOW_SECONDS,
      );
      this.#currentSecondCounts.clear();
    }
    this.#currentSecond = second;
    for (const totals of Object.values(this.#totals))
      for (const [name, counts] of totals)
        if (name !== OTHER_NAME && second - counts.at > UNUSED_SECONDS) totals.delete(name);
  }

  #currentCounts(kind: SlowedKind, name: string): SlowedCounts {
    const id = `${kind} ${name}`;
    if (!this.#currentSecondCounts.has(id) && this.#currentSecondCounts.size >= NAMES_PER_SECOND_MAX)
      for (const leastSlowed of [...this.#currentSecondCounts.values()]
        .sort(compareThrottling)
        .slice(NAMES_PER_SECOND_MAX / 2))
        this.#currentSecondCounts.delete(`${leastSlowed.kind} ${leastSlowed.name}`);
    return getOrCreateCounts(this.#currentSecondCounts, id, kind, name);
  }

  #totalOf(kind: "user" | "prefix", requestedName: string): SlowedCounts {
    const totals = this.#totals[kind];
    const name = totals.has(requestedName) || totals.size < NAMES_MAX ? requestedName : OTHER_NAME;
    return getOrCreateCounts(totals, name, kind, name);
  }
}

function getOrCreateCounts(
  countsById: Map<string, SlowedCounts>,
  id: string,
  kind: SlowedKind,
  name: string,
): SlowedCounts {
  return countsById.getOrInsertComputed(id, () => ({ kind, name, at: 0, ...sumThrottling([]) }));
}

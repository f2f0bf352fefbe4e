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

type Kind = Slowed["kind"];
type SlowedCounts = { -readonly [field in keyof Slowed]: Slowed[field] } & { at: number };

/** Why a request was refused. */
export type RefusalCause = "overloaded" | "overQuota";

const KINDS = ["client", "user", "prefix"] as const;
const NAMES_PER_SECOND_MAX = 1000;

/** Counts the requests that were delayed or refused, by client, user and prefix, in bounded memory. */
export class SlowedClients {
  /** The counts of the current second, by kind and name. */
  readonly #current = new Map<string, SlowedCounts>();
  #currentSecond = -Infinity;
  /** The completed seconds, the newest first. */
  #seconds: { readonly at: number; readonly slowed: readonly Slowed[] }[] = [];
  readonly #totals = { user: new Map<string, SlowedCounts>(), prefix: new Map<string, SlowedCounts>() };

  /**
   * Counts a delayed or refused request.
   *
   * @param second A whole second of the clock.
   * @param waitedMs 0 if the request was not delayed.
   */
  add(second: number, names: Readonly<Record<Kind, string>>, waitedMs: number, refusal?: RefusalCause): void {
    this.#advanceTo(second);
    const count = (counts: SlowedCounts): void => {
      counts.at = second;
      counts.waitedMs += waitedMs;
      if (waitedMs > 0) counts.delayed += 1;
      if (refusal !== undefined) counts[refusal] += 1;
    };
    for (const kind of KINDS) {
      if (kind !== "client") count(this.#totalOf(kind, names[kind]));
      if (names[kind] !== NO_NAME) count(this.#currentCounts(kind, names[kind]));
    }
  }

  /** Returns the clients, users and prefixes that were slowed most in the ten seconds before `at`. */
  recent(at: number): Slowed[] {
    this.#advanceTo(at);
    const seconds = this.#seconds.filter((second) => at - second.at <= RANKING_WINDOW_SECONDS);
    return mostThrottled(seconds.flatMap(({ slowed }) => slowed));
  }

  /** Returns the totals since the start. `(other)` is always there, so that its first increase shows. */
  totals(kind: "user" | "prefix"): (Setbacks & { readonly name: string })[] {
    this.#totalOf(kind, OTHER_NAME);
    return [...this.#totals[kind].values()];
  }

  #advanceTo(at: number): void {
    if (at === this.#currentSecond) return;
    if (this.#current.size > 0) {
      const worst = [...this.#current.values()].sort(compareThrottling).slice(0, NAMES_MAX);
      const slowed = worst.map(({ at: _, ...each }) => ({ ...each, waitedMs: Math.round(each.waitedMs) }));
      this.#seconds = [{ at: this.#currentSecond, slowed }, ...this.#seconds].slice(
        0,
        RANKING_WINDOW_SECONDS,
      );
      this.#current.clear();
    }
    this.#currentSecond = at;
    for (const totals of Object.values(this.#totals))
      for (const [name, last] of totals)
        if (name !== OTHER_NAME && at - last.at > UNUSED_SECONDS) totals.delete(name);
  }

  #currentCounts(kind: Kind, name: string): SlowedCounts {
    const id = `${kind} ${name}`;
    if (!this.#current.has(id) && this.#current.size >= NAMES_PER_SECOND_MAX)
      for (const leastSlowed of [...this.#current.values()]
        .sort(compareThrottling)
        .slice(NAMES_PER_SECOND_MAX / 2))
        this.#current.delete(`${leastSlowed.kind} ${leastSlowed.name}`);
    return getOrCreateCounts(this.#current, id, kind, name);
  }

  #totalOf(kind: "user" | "prefix", requestedName: string): SlowedCounts {
    const totals = this.#totals[kind];
    const name = totals.has(requestedName) || totals.size < NAMES_MAX ? requestedName : OTHER_NAME;
    return getOrCreateCounts(totals, name, kind, name);
  }
}

function getOrCreateCounts(
  all: Map<string, SlowedCounts>,
  id: string,
  kind: Kind,
  name: string,
): SlowedCounts {
  return all.getOrInsertComputed(id, () => ({ kind, name, at: 0, ...sumThrottling([]) }));
}

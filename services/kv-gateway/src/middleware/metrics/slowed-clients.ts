import {
  bySetbacks,
  mostSlowed,
  RANKED_SECONDS,
  totalSetbacks,
  type Setbacks,
  type Slowed,
} from "@quorate/inspection";
import { NAMES_MAX, OTHER, UNUSED_SECONDS } from "./named-totals";
import { NO_NAME } from "./prefix-names";

type Kind = Slowed["kind"];
type Counted = { -readonly [field in keyof Slowed]: Slowed[field] } & { at: number };

/** Why a request was refused. */
export type Refusal = "overloaded" | "overQuota";

const KINDS = ["client", "user", "prefix"] as const;
const SECOND_NAMES_MAX = 1000;

/** Counts the requests that were delayed or refused, by client, user and prefix, in bounded memory. */
export class SlowedClients {
  /** The second that is being counted, by kind and name. */
  readonly #open = new Map<string, Counted>();
  #openAt = -Infinity;
  /** The newest comes first. */
  #seconds: { readonly at: number; readonly slowed: readonly Slowed[] }[] = [];
  readonly #totals = { user: new Map<string, Counted>(), prefix: new Map<string, Counted>() };

  /** @param at A whole second of the clock. @param waitedMs 0: the request was not delayed. */
  add(at: number, names: Readonly<Record<Kind, string>>, waitedMs: number, refusal?: Refusal): void {
    this.#moveTo(at);
    const count = (counted: Counted): void => {
      counted.at = at;
      counted.waitedMs += waitedMs;
      if (waitedMs > 0) counted.delayed += 1;
      if (refusal !== undefined) counted[refusal] += 1;
    };
    for (const kind of KINDS) {
      if (kind !== "client") count(this.#totalOf(kind, names[kind]));
      if (names[kind] !== NO_NAME) count(this.#ofSecond(kind, names[kind]));
    }
  }

  /** Returns the worst of the ten seconds before `at`. */
  recent(at: number): Slowed[] {
    this.#moveTo(at);
    const seconds = this.#seconds.filter((second) => at - second.at <= RANKED_SECONDS);
    return mostSlowed(seconds.flatMap(({ slowed }) => slowed));
  }

  /** Returns the totals since the start. `(other)` is always there, so that its first increase shows. */
  totals(kind: "user" | "prefix"): (Setbacks & { readonly name: string })[] {
    this.#totalOf(kind, OTHER);
    return [...this.#totals[kind].values()];
  }

  #moveTo(at: number): void {
    if (at === this.#openAt) return;
    if (this.#open.size > 0) {
      const worst = [...this.#open.values()].sort(bySetbacks).slice(0, NAMES_MAX);
      const slowed = worst.map(({ at: _, ...each }) => ({ ...each, waitedMs: Math.round(each.waitedMs) }));
      this.#seconds = [{ at: this.#openAt, slowed }, ...this.#seconds].slice(0, RANKED_SECONDS);
      this.#open.clear();
    }
    this.#openAt = at;
    for (const totals of Object.values(this.#totals))
      for (const [name, last] of totals)
        if (name !== OTHER && at - last.at > UNUSED_SECONDS) totals.delete(name);
  }

  #ofSecond(kind: Kind, name: string): Counted {
    const id = `${kind} ${name}`;
    if (!this.#open.has(id) && this.#open.size >= SECOND_NAMES_MAX)
      for (const mild of [...this.#open.values()].sort(bySetbacks).slice(SECOND_NAMES_MAX / 2))
        this.#open.delete(`${mild.kind} ${mild.name}`);
    return countedIn(this.#open, id, kind, name);
  }

  #totalOf(kind: "user" | "prefix", given: string): Counted {
    const totals = this.#totals[kind];
    const name = totals.has(given) || totals.size < NAMES_MAX ? given : OTHER;
    return countedIn(totals, name, kind, name);
  }
}

function countedIn(all: Map<string, Counted>, id: string, kind: Kind, name: string): Counted {
  return all.getOrInsertComputed(id, () => ({ kind, name, at: 0, ...totalSetbacks([]) }));
}

import type { NamedLoad } from "@quorate/inspection";

type Counted = { -readonly [field in keyof NamedLoad]: NamedLoad[field] };

const NAMES_MAX = 1000;

/** Counts requests by name in bounded memory. With too many names it forgets the quieter half, so busy names stay exact. */
export class Tally {
  readonly #byName = new Map<string, Counted>();

  /** @param writes 1 for a write, else 0. @param failedWrites 1 for a write that failed, else 0. */
  add(name: string, writes: number, failedWrites: number, bytes: number): Counted {
    const counted = this.#byName.get(name) ?? this.#open(name);
    counted.requests += 1;
    counted.writes += writes;
    counted.failedWrites += failedWrites;
    counted.bytes += bytes;
    return counted;
  }

  /** The busiest come first. */
  sorted(): NamedLoad[] {
    return [...this.#byName.values()].sort((a, b) => b.requests - a.requests);
  }

  #open(name: string): Counted {
    if (this.#byName.size >= NAMES_MAX)
      for (const quiet of this.sorted().slice(NAMES_MAX / 2)) this.#byName.delete(quiet.name);
    const counted = { name, requests: 0, writes: 0, failedWrites: 0, bytes: 0 };
    this.#byName.set(name, counted);
    return counted;
  }
}

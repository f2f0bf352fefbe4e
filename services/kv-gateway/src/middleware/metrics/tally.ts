import type { NamedLoad } from "@quorate/inspection";

type MutableLoad = { -readonly [field in keyof NamedLoad]: NamedLoad[field] };

const TRACKED_NAMES_MAX = 1000;

/**
 * Counts requests by name in bounded memory. When there are too many names, it drops the half with the fewest
 * requests, so the counts of busy names stay exact.
 */
export class Tally {
  readonly #loadsByName = new Map<string, MutableLoad>();

  /**
   * Counts a request.
   *
   * @param writes 1 for a write, else 0.
   * @param failedWrites 1 for a write that failed, else 0.
   */
  add(name: string, writes: number, failedWrites: number, bytes: number): MutableLoad {
    const load = this.#loadsByName.get(name) ?? this.#insert(name);
    load.requests += 1;
    load.writes += writes;
    load.failedWrites += failedWrites;
    load.bytes += bytes;
    return load;
  }

  /** Returns the load by name, the busiest first. */
  sorted(): NamedLoad[] {
    return [...this.#loadsByName.values()].sort((a, b) => b.requests - a.requests);
  }

  #insert(name: string): MutableLoad {
    if (this.#loadsByName.size >= TRACKED_NAMES_MAX)
      for (const leastBusy of this.sorted().slice(TRACKED_NAMES_MAX / 2))
        this.#loadsByName.delete(leastBusy.name);
    const load = { name, requests: 0, writes: 0, failedWrites: 0, bytes: 0 };
    this.#loadsByName.set(name, load);
    return load;
  }
}

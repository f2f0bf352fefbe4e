import { sumLoads, type Load, type NamedLoad } from "@quorate/inspection";

/**
 * The maximum number of distinct prefixes, users or services with their own metrics. Each name adds several
 * Prometheus series.
 */
export const NAMES_MAX = 100;
/** A prefix, user or service without requests for this long is removed from the totals. */
export const UNUSED_SECONDS = 3600;

/**
 * The request totals since the start, by prefix, user or service name. The number of names is limited, and
 * the excess is counted under the name `(other)`.
 */
export class NamedTotals {
  /** For each name: its total load, and the last second in which it had a request. */
  readonly #totalsByName = new Map<string, { readonly load: Load; readonly second: number }>();
  /** The total load of the names that exceeded the limit `NAMES_MAX`. */
  #otherTotal = sumLoads([]);

  /**
   * Adds the load of one second.
   *
   * @param loads The load by name, the busiest first.
   * @param total The load of all names, including those that `loads` lacks.
   */
  add(second: number, loads: readonly NamedLoad[], total: Load): void {
    for (const [name, nameTotals] of this.#totalsByName)
      if (second - nameTotals.second > UNUSED_SECONDS) this.#totalsByName.delete(name);
    const trackedLoads: Load[] = [];
    for (const load of loads) {
      const previous = this.#totalsByName.get(load.name)?.load;
      if (previous === undefined && this.#totalsByName.size >= NAMES_MAX) continue;
      this.#totalsByName.set(load.name, { load: previous ? sumLoads([previous, load]) : load, second });
      trackedLoads.push(load);
    }
    const { requests, writes, failedWrites, bytes } = sumLoads(trackedLoads);
    this.#otherTotal = sumLoads([
      this.#otherTotal,
      total,
      { requests: -requests, writes: -writes, failedWrites: -failedWrites, bytes: -bytes },
    ]);
  }

  all(): NamedLoad[] {
    const namedLoads = [...this.#totalsByName].map(([name, { load }]) => ({ ...load, name }));
    // A real user may be named "(other)". Merge that user into the overflow total, because Prometheus refuses
    // two series with the same labels.
    const otherLoad = sumLoads([this.#otherTotal, ...namedLoads.filter(({ name }) => name === OTHER_NAME)]);
    return [...namedLoads.filter(({ name }) => name !== OTHER_NAME), { ...otherLoad, name: OTHER_NAME }];
  }
}

export const OTHER_NAME = "(other)";

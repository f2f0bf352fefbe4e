import { sumLoads, type Load, type NamedLoad } from "@quorate/inspection";

/** The limit for distinct names, because each name adds several series in Prometheus. */
export const NAMES_MAX = 100;
/** A name without requests for this long is evicted. */
export const UNUSED_SECONDS = 3600;

/** The totals since the start for a limited number of names. All others share the name `(other)`. */
export class NamedTotals {
  readonly #byName = new Map<string, { readonly load: Load; readonly second: number }>();
  #other = sumLoads([]);

  /**
   * Adds the load of one second.
   *
   * @param loads The load by name, the busiest first.
   * @param total The load of all names, including those that `loads` lacks.
   */
  add(second: number, loads: readonly NamedLoad[], total: Load): void {
    for (const [name, last] of this.#byName)
      if (second - last.second > UNUSED_SECONDS) this.#byName.delete(name);
    const named: Load[] = [];
    for (const load of loads) {
      const previous = this.#byName.get(load.name)?.load;
      if (previous === undefined && this.#byName.size >= NAMES_MAX) continue;
      this.#byName.set(load.name, { load: previous ? sumLoads([previous, load]) : load, second });
      named.push(load);
    }
    const { requests, writes, failedWrites, bytes } = sumLoads(named);
    this.#other = sumLoads([
      this.#other,
      total,
      { requests: -requests, writes: -writes, failedWrites: -failedWrites, bytes: -bytes },
    ]);
  }

  all(): NamedLoad[] {
    const named = [...this.#byName].map(([name, { load }]) => ({ ...load, name }));
    // A user may have this name, and Prometheus refuses two series with the same labels.
    const other = sumLoads([this.#other, ...named.filter(({ name }) => name === OTHER_NAME)]);
    return [...named.filter(({ name }) => name !== OTHER_NAME), { ...other, name: OTHER_NAME }];
  }
}

export const OTHER_NAME = "(other)";

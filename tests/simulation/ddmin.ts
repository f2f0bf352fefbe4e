/**
 * Finds a subset of `items` that still fails, by delta debugging (Zeller and Hildebrandt, 2002): it removes
 * smaller and smaller parts as long as the rest fails. The result is 1-minimal, that is, no single item can
 * be removed, unless the limit was reached before.
 *
 * @param fails Must be true for `items`. Called at most `runsMax` times.
 */
export async function ddmin<T>(
  items: readonly T[],
  fails: (items: readonly T[]) => boolean | Promise<boolean>,
  runsMax: number,
): Promise<{ readonly items: readonly T[]; readonly runs: number; readonly isMinimal: boolean }> {
  let remaining = items;
  let parts = 2;
  let runs = 0;
  // Sizes only shrink, so the same subset is rarely tried twice.
  while (remaining.length > 0) {
    const size = Math.ceil(remaining.length / parts);
    let smaller: readonly T[] | undefined;
    for (let from = 0; from < remaining.length && smaller === undefined; from += size) {
      if (runs === runsMax) return { items: remaining, runs, isMinimal: false };
      const subset = [...remaining.slice(0, from), ...remaining.slice(from + size)];
      runs += 1;
      if (await fails(subset)) smaller = subset;
    }
    if (smaller !== undefined) {
      remaining = smaller;
      parts = Math.max(2, parts - 1);
    } else if (size === 1) break;
    else parts = Math.min(remaining.length, parts * 2);
  }
  return { items: remaining, runs, isMinimal: true };
}

/** Splits a list into slices of at most `sizeMax` each. An item that is larger has a slice of its own. */
export function* slicesBySize<T>(
  items: readonly T[],
  sizeOf: (item: T) => number,
  sizeMax: number,
): Generator<readonly T[]> {
  let from = 0;
  let size = 0;
  for (const [at, item] of items.entries()) {
    const own = sizeOf(item);
    if (at > from && size + own > sizeMax) {
      yield items.slice(from, at);
      from = at;
      size = 0;
    }
    size += own;
  }
  if (from < items.length) yield items.slice(from);
}

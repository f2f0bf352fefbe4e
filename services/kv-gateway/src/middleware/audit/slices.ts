/** Splits a list into slices of at most `sizeMax` each. An item that is larger has a slice of its own. */
export function* slicesBySize<T>(
  items: readonly T[],
  sizeOf: (item: T) => number,
  sizeMax: number,
): Generator<readonly T[]> {
  let from = 0;
  let size = 0;
  for (const [index, item] of items.entries()) {
    const itemSize = sizeOf(item);
    if (index > from && size + itemSize > sizeMax) {
      yield items.slice(from, index);
      from = index;
      size = 0;
    }
    size += itemSize;
  }
  if (from < items.length) yield items.slice(from);
}

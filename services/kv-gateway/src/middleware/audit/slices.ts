/**
 * Splits a list into consecutive slices, each with a total size of at most `sizeMax`. An item that is larger
 * than that gets a slice of its own.
 */
export function* slicesBySize<T>(
  items: readonly T[],
  sizeOf: (item: T) => number,
  sizeMax: number,
): Generator<readonly T[]> {
  let sliceStart = 0;
  let sliceSize = 0;
  for (const [index, item] of items.entries()) {
    const itemSize = sizeOf(item);
    if (index > sliceStart && sliceSize + itemSize > sizeMax) {
      yield items.slice(sliceStart, index);
      sliceStart = index;
      sliceSize = 0;
    }
    sliceSize += itemSize;
  }
  if (sliceStart < items.length) yield items.slice(sliceStart);
}

// Array helpers that are safe for any length. `target.push(...items)` and `Math.max(...values)` put each item
// onto the stack, which overflows at about 120,000 items.

/** Appends all items to `target`, however many there are. */
export function pushAll<T>(target: T[], items: Iterable<T>): void {
  for (const item of items) target.push(item);
}

/** The largest value, or `-Infinity` if there are none. */
export function maxOf(values: readonly number[]): number {
  return values.reduce((max, value) => Math.max(max, value), -Infinity);
}

/** The smallest value, or `Infinity` if there are none. */
export function minOf(values: readonly number[]): number {
  return values.reduce((min, value) => Math.min(min, value), Infinity);
}

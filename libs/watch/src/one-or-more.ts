/**
 * A non-empty set, in which a single element is stored without a `Set` around it. Most keys have one watcher,
 * and a `Set` would take more memory than that watcher. `T` must not be a `Set`.
 */
export type OneOrMore<T> = T | Set<T>;

export function hasValue<T>(values: OneOrMore<T> | undefined, value: T): boolean {
  return values instanceof Set ? values.has(value) : values === value;
}

/** Returns the set with `value` added. May modify `values`. */
export function addValue<T>(values: OneOrMore<T> | undefined, value: T): OneOrMore<T> {
  if (values === undefined) return value;
  return values instanceof Set ? values.add(value) : new Set([values, value]);
}

/**
 * Returns the set without `value`, or `undefined` if the set becomes empty. The set must contain `value`. May
 * modify `values`.
 */
export function removeValue<T>(values: OneOrMore<T>, value: T): OneOrMore<T> | undefined {
  if (!(values instanceof Set)) return undefined;
  values.delete(value);
  return values.size === 0 ? undefined : values;
}

export function visitAll<T>(values: OneOrMore<T> | undefined, visitor: (value: T) => void): void {
  if (values instanceof Set) for (const value of values) visitor(value);
  else if (values !== undefined) visitor(values);
}

/** Where a store keeps the values that are written from now on. Rows of other layouts stay readable. */
export interface ValueLayout {
  /** Longer values are large: rows of `latest` have only their length. */
  readonly inlineBytesMax: number;
  /** The same for all versions of a key but the first. */
  readonly updatedInlineBytesMax: number;
  /** The row of a large value tells where the superseded value is, which spares compaction a lookup. */
  readonly linksValues: boolean;
  /** The column that holds large values. */
  readonly largeValuesIn: "history" | "event";
}

/** The layout of state format 1. */
export const ALL_VALUES_INLINE: ValueLayout = {
  inlineBytesMax: Number.POSITIVE_INFINITY,
  updatedInlineBytesMax: Number.POSITIVE_INFINITY,
  linksValues: false,
  largeValuesIn: "history",
};

/** The layout of state format 2: large values are also in the row of their event. */
export const LARGE_VALUES_IN_HISTORY: ValueLayout = {
  inlineBytesMax: 4096,
  updatedInlineBytesMax: 4096,
  linksValues: false,
  largeValuesIn: "history",
};

/**
 * The layout of state format 3: large values are only in the row of their event. For smaller ones, the extra lookup of each read would
 * cost more than the second copy.
 */
export const LARGE_VALUES_IN_EVENTS: ValueLayout = {
  inlineBytesMax: 1024,
  updatedInlineBytesMax: 1024,
  linksValues: false,
  largeValuesIn: "event",
};

/**
 * The layout of state format 4. A key that was updated once will mostly be updated again, and each inline value would be written three
 * times and merged in `history`. Keys that are written once stay fast to list. Never raise the lower limit: compaction looks for large
 * values only above it.
 */
export const UPDATES_IN_EVENTS: ValueLayout = {
  inlineBytesMax: 1024,
  updatedInlineBytesMax: 128,
  linksValues: true,
  largeValuesIn: "event",
};

/** True for state format 2. */
export function hasSeparateValues({ largeValuesIn, inlineBytesMax }: ValueLayout): boolean {
  return largeValuesIn === "history" && inlineBytesMax < Infinity;
}

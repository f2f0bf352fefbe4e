/** Where a store keeps the values that are written from now on. Rows of other layouts stay readable. */
export interface ValueLayout {
  /**
   * The longest value that is stored inline. Longer values are *large*: they are stored only in the row of
   * their event, to which the row of `latest` refers.
   */
  readonly inlineBytesMax: number;
  /** The same limit for every version of a key except the first. */
  readonly updatedInlineBytesMax: number;
  /**
   * If true, the row of a large value records where the superseded value is, which saves compaction a lookup.
   */
  readonly linksValues: boolean;
}

/**
 * The layout of state format 4. Keys that are written once stay fast to list: below 1 KiB, the extra lookup
 * of each read would cost more than the second copy. But a key that was updated once will mostly be updated
 * again, and each inline value would be written three times and merged in `history`. Never raise the lower
 * limit: compaction looks for large values only above it.
 */
export const VALUE_LAYOUT: ValueLayout = {
  inlineBytesMax: 1024,
  updatedInlineBytesMax: 128,
  linksValues: true,
};

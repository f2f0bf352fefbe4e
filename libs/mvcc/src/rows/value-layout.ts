/** Where a store keeps the values that are written from now on. Rows of other layouts stay readable. */
export interface ValueLayout {
  /** Longer values are large: they are only in the row of their event, to which the row of `latest` refers. */
  readonly inlineBytesMax: number;
  /** The same for all versions of a key but the first. */
  readonly updatedInlineBytesMax: number;
  /** The row of a large value tells where the superseded value is, which spares compaction a lookup. */
  readonly linksValues: boolean;
}

/**
 * The layout of state format 4. Keys that are written once stay fast to list: below 1 KiB, the extra lookup of each read would cost more than
 * the second copy. But a key that was updated once will mostly be updated again, and each inline value would be written three times and merged
 * in `history`. Never raise the lower limit: compaction looks for large values only above it.
 */
export const VALUE_LAYOUT: ValueLayout = {
  inlineBytesMax: 1024,
  updatedInlineBytesMax: 128,
  linksValues: true,
};

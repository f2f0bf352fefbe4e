/** Where a store keeps the values that are written from now on. Rows of other layouts stay readable. */
export interface ValueLayout {
  /**
   * The longest value that is stored inline. Longer values are *large*: they are stored only in the row of
   * their event, to which the row of `latest` refers.
   */
  readonly inlineBytesMax: number;
  /** The longest value that is stored inline when a put updates an existing key. */
  readonly updatedInlineBytesMax: number;
  /**
   * If true, the event row of a large value also records where the superseded value is stored. This saves
   * compaction a lookup.
   */
  readonly linksValues: boolean;
}

/**
 * The value layout of state format 4. For a new key, values up to 1 KiB are inline, so that keys that are
 * written once stay fast to list. For such values, an extra lookup on each read would cost more than storing
 * a second copy. But a key that was updated once is likely to be updated again, and each inline value would
 * be written three times and merged in `history`. So updates have a lower limit. Never raise that lower
 * limit: compaction looks for large values only above it.
 */
export const VALUE_LAYOUT: ValueLayout = {
  inlineBytesMax: 1024,
  updatedInlineBytesMax: 128,
  linksValues: true,
};

/**
 * The rules for where a store keeps newly written values: inline in the row of `latest`, or in an event row.
 * Rows that were written under other rules stay readable.
 */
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
 * The value layout of state format 4.
 *
 * For a new key, values up to 1 KiB are inline, which keeps lists of write-once keys fast. For such values,
 * an extra lookup on each read would cost more than storing a second copy.
 *
 * Updates have a lower limit, because a key that was updated once is likely to be updated again. Each inline
 * value would then be written three times (to `event`, `latest` and `history`), and RocksDB would compact it
 * in `history`.
 *
 * Never raise `updatedInlineBytesMax`: MVCC compaction assumes that all values up to that size are inline.
 */
export const VALUE_LAYOUT: ValueLayout = {
  inlineBytesMax: 1024,
  updatedInlineBytesMax: 128,
  linksValues: true,
};

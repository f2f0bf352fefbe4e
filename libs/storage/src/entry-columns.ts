/**
 * Log entries are stored in two alternating column families. New entries go to the active column while log
 * compaction removes the entries of the other column. Then the emptied column is cleared in one step, and
 * becomes the active column.
 *
 * In a single column RocksDB would merge the new entries with the tombstones of the old entries again and
 * again, and write each entry four times. With two columns it writes each entry twice.
 */

/** The two columns that store log entries. `default` is the column that every RocksDB database has. */
export type EntryColumn = "log" | "default";
export const ENTRY_COLUMNS: readonly EntryColumn[] = ["log", "default"];

/**
 * Says which column is active: entries from index `from` on are in `column`, and earlier ones in the other.
 */
export interface ActiveColumn {
  readonly from: number;
  readonly column: EntryColumn;
}

/** The active column of a new log. */
export const INITIAL_ACTIVE_COLUMN: ActiveColumn = { from: 0, column: "log" };

export function otherColumn(column: EntryColumn): EntryColumn {
  return column === "log" ? "default" : "log";
}

export function columnOf({ from, column }: ActiveColumn, index: number): EntryColumn {
  return index >= from ? column : otherColumn(column);
}

/** A range of indexes in one column, both ends included. */
export interface ColumnSpan {
  readonly column: EntryColumn;
  readonly from: number;
  readonly to: number;
}

/** Returns the columns and index ranges that hold the entries from `from` to `to`, in ascending order. */
export function columnSpans(active: ActiveColumn, from: number, to: number): readonly ColumnSpan[] {
  return [
    { column: otherColumn(active.column), from, to: Math.min(to, active.from - 1) },
    { column: active.column, from: Math.max(from, active.from), to },
  ].filter((span) => span.from <= span.to);
}

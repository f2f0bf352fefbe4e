import { copyBytes, EMPTY_BYTES } from "@quorate/base";
import { changesAfter, type Revision } from "@quorate/mvcc";
import type { RestoredRows } from "../src/restoring/restoring-store";
import {
  COLUMN_USES,
  FULL_BACKUP_COLUMNS,
  INCREMENTAL_BACKUP_COLUMNS,
  type StateColumn,
  type StateView,
} from "../src/columns";

/** The rows of a full backup. */
export function fullRows(view: StateView): RestoredRows[] {
  return FULL_BACKUP_COLUMNS.map((column) => readRows(view, column, () => true));
}

/**
 * Returns the rows of an incremental backup since revision `since`.
 *
 * @param changedLeases If given, these rows replace the column `lease`.
 */
export function incrementRows(view: StateView, since: number, changedLeases?: RestoredRows): RestoredRows[] {
  const isLater = (key: Uint8Array, value: Uint8Array): boolean =>
    changesAfter(key, value, since as Revision).length > 0;
  return INCREMENTAL_BACKUP_COLUMNS.map(
    (column) =>
      (column === "lease" ? changedLeases : undefined) ??
      readRows(view, column, COLUMN_USES[column].inIncrementalBackups === "all" ? () => true : isLater),
  );
}

function readRows(
  view: StateView,
  column: StateColumn,
  matches: (key: Uint8Array, value: Uint8Array) => boolean,
): RestoredRows {
  const keys: Uint8Array[] = [];
  const values: Uint8Array[] = [];
  using rows = view.scan(column, EMPTY_BYTES, undefined);
  for (let row = rows.next(); row !== undefined; row = rows.next()) {
    if (!matches(row.key, row.value)) continue;
    keys.push(copyBytes(row.key));
    values.push(copyBytes(row.value));
  }
  return { column, keys, values };
}

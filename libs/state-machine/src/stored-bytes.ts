import { EMPTY_BYTES } from "@quorate/base";
import { rowWork } from "@quorate/mvcc";
import { DATA_COLUMNS, type StateView } from "./columns";

/**
 * Counts the bytes of all keys and values that count towards the quota. Reads the whole store.
 *
 * @param stepWork It yields after so many rows of ordinary size.
 */
export function* countStoredBytesInSteps(
  view: StateView,
  stepWork: number,
  columns = DATA_COLUMNS,
): Generator<undefined, number> {
  let bytes = 0;
  let work = 0;
  for (const column of columns) {
    using rows = view.scan(column, EMPTY_BYTES, undefined, { expect: Infinity });
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      bytes += row.key.length + row.value.length;
      work += rowWork(row);
      if (work < stepWork) continue;
      work = 0;
      yield;
    }
  }
  return bytes;
}

import { EMPTY_BYTES } from "@quorate/base";
import { rowWork } from "@quorate/mvcc";
import { DATA_COLUMNS, type StateView } from "./columns";

/**
 * Counts the bytes of all keys and values that count towards the storage quota. Reads the whole store.
 *
 * @param stepWork The generator yields each time it has read this many rows of ordinary size.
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

import { EMPTY_BYTES } from "@quorate/base";
import { DATA_COLUMNS, type StateView } from "./columns";

/** Bytes of all keys and values that count towards the quota. Reads the whole store. */
export function countStoredBytes(view: StateView): number {
  let bytes = 0;
  for (const column of DATA_COLUMNS) {
    using rows = view.scan(column, EMPTY_BYTES, undefined);
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      bytes += row.key.length + row.value.length;
    }
  }
  return bytes;
}

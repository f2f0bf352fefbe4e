import { EMPTY_BYTES } from "@quorate/base";
import { FULL_BACKUP_COLUMNS, type StateColumn, type StateMachine } from "@quorate/state-machine";
import type { KeyValueStore } from "@quorate/storage";
import { chainChunk, encodeSnapshotChunk, encodeSnapshotRows, type ColumnRows } from "@quorate/wire";

/** Returns the rows of a store in sections of at most `rowsMax`. */
export function splitIntoSections(store: KeyValueStore<StateColumn>, rowsMax: number): ColumnRows[] {
  return FULL_BACKUP_COLUMNS.flatMap((column) => {
    const sections: { column: string; keys: Uint8Array[]; values: Uint8Array[] }[] = [];
    using rows = store.scan(column, EMPTY_BYTES, undefined);
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      let last = sections.at(-1);
      if (last === undefined || last.keys.length === rowsMax) {
        last = { column, keys: [], values: [] };
        sections.push(last);
      }
      last.keys.push(row.key);
      last.values.push(row.value);
    }
    return sections;
  });
}

/** Returns the encoded SnapshotChunks of a transfer. */
export function encodeTransferChunks(
  transfer: number,
  store: KeyValueStore<StateColumn>,
  position: StateMachine["position"],
  rowsMax: number,
): Uint8Array[] {
  const sections = splitIntoSections(store, rowsMax);
  let chain = EMPTY_BYTES;
  const rows = sections.reduce((sum, { keys }) => sum + keys.length, 0);
  return sections.map((section, sequence) => {
    const encoded = encodeSnapshotRows([section]);
    chain = chainChunk(chain, encoded);
    const summary = sequence === sections.length - 1 ? { ...position, rows, bytes: 0 } : undefined;
    return encodeSnapshotChunk({ transfer, sequence, rows: encoded, chain, summary });
  });
}

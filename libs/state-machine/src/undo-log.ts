/**
 * Lets an entry be written in several steps, and still take effect as a whole or not at all.
 *
 * Usually one batch of the store holds all changes of an entry together with the applied index, so a crash
 * can't leave half an entry. But an entry of a few bytes can delete a million keys, and its changes may not
 * fit into memory. They must be written in steps.
 *
 * Each step therefore includes an *undo row* in the column `meta`, with the former value of every row that
 * the step changes. The last batch stores the applied position and deletes the undo rows. After a crash
 * before that batch, the steps are undone, the last one first, and the entry is applied again from its
 * beginning. The first step also sets the store's format to `UNFINISHED_FORMAT`, so that a build that can't
 * undo steps refuses the store.
 *
 * The alternative is to continue the entry after a crash where it stopped. Then other code would have to know
 * positions inside an entry. After the undo, the state is that between two entries, as after any other crash.
 *
 * An undo row:
 *
 *    key    "undo", the number of the step (4 bytes, big endian)
 *    value  for each changed row: its column (1 byte), the length of its key (varint), the key,
 *           the length of its former value plus 1 (varint; 0: the row is new), the former value
 */
import { EMPTY_BYTES, invariant, utf8, writeUint32 } from "@quorate/base";
import { ByteReader, ByteWriter } from "@quorate/mvcc";
import type { StateBatch, StateColumn, StateView } from "./columns";
import { loadFormat, storeFormat, UNFINISHED_FORMAT } from "./meta-rows";

const UNDO_PREFIX = utf8("undo");
const UNDO_KEY_RANGE_END = utf8("undp");
/** An undo row stores a column as its index in this list. */
const COLUMNS_BY_CODE: readonly StateColumn[] = ["meta", "lease", "latest", "history", "event"];
/** Applying entries only adds rows to these columns, so there are no former values to look up. */
const APPEND_ONLY_COLUMNS: ReadonlySet<StateColumn> = new Set(["history", "event"]);
const KEYS_PER_LOOKUP_MAX = 1000;

/** A write batch that records which rows it changes, so that these changes can be undone after a crash. */
export class UndoLog implements StateBatch {
  /** The keys that were changed since the last step, by column. Each key is prefixed with its length. */
  readonly #changedKeys = new Map<StateColumn, ByteWriter>();
  #stepCount = 0;

  constructor(
    private readonly view: StateView,
    private readonly batch: StateBatch,
  ) {}

  put(column: StateColumn, key: Uint8Array, value: Uint8Array): void {
    this.#recordKey(column, key);
    this.batch.put(column, key, value);
  }

  del(column: StateColumn, key: Uint8Array): void {
    this.#recordKey(column, key);
    this.batch.del(column, key);
  }

  /**
   * Adds the undo row to the batch, which must be written next. The first step also marks the store as
   * unfinished.
   */
  endStep(): void {
    if (this.#stepCount === 0) storeFormat(this, UNFINISHED_FORMAT);
    const undoRow = new ByteWriter();
    for (const [column, changedKeys] of this.#changedKeys) {
      const reader = new ByteReader(changedKeys.view(0, changedKeys.length));
      while (!reader.atEnd) {
        const keys: Uint8Array[] = [];
        while (!reader.atEnd && keys.length < KEYS_PER_LOOKUP_MAX) keys.push(reader.raw(reader.varint()));
        this.#addFormerRows(undoRow, column, keys);
      }
    }
    this.batch.put("meta", undoKey(this.#stepCount), undoRow.view(0, undoRow.length));
    this.#changedKeys.clear();
    this.#stepCount += 1;
  }

  /**
   * Adds the deletion of all undo rows to the entry's last batch. If the entry was written in steps, the
   * store is marked as unfinished. The caller must then also put the normal format version into that batch.
   */
  finish(): void {
    for (let step = 0; step < this.#stepCount; step += 1) this.batch.del("meta", undoKey(step));
  }

  #recordKey(column: StateColumn, key: Uint8Array): void {
    const keys = this.#changedKeys.getOrInsertComputed(column, () => new ByteWriter());
    keys.varint(key.length);
    keys.raw(key);
  }

  #addFormerRows(undoRow: ByteWriter, column: StateColumn, keys: readonly Uint8Array[]): void {
    const values = APPEND_ONLY_COLUMNS.has(column) ? [] : this.view.getMany(column, keys);
    for (const [index, key] of keys.entries()) {
      const value = values[index];
      undoRow.byte(COLUMNS_BY_CODE.indexOf(column));
      undoRow.varint(key.length);
      undoRow.raw(key);
      undoRow.varint(value === undefined ? 0 : value.length + 1);
      undoRow.raw(value ?? EMPTY_BYTES);
    }
  }
}

/** True if a large entry is only partly written to the store, so that its steps must be undone. */
export function isUnfinished(view: StateView): boolean {
  return loadFormat(view, Infinity) === UNFINISHED_FORMAT;
}

/**
 * Fills `batch` with the changes that undo the last step of an unfinished store. Undoing the first step also
 * restores the store's format.
 */
export function undoLastStep(view: StateView, batch: StateBatch): void {
  using rows = view.scan("meta", UNDO_PREFIX, UNDO_KEY_RANGE_END, { reverse: true, expect: 1 });
  const row = rows.next();
  invariant(row !== undefined, "an unfinished store has an undo row");
  for (const reader = new ByteReader(row.value); !reader.atEnd;) {
    const column = COLUMNS_BY_CODE[reader.byte()]!;
    const key = reader.raw(reader.varint());
    const valueLengthPlusOne = reader.varint();
    if (valueLengthPlusOne === 0) batch.del(column, key);
    else batch.put(column, key, reader.raw(valueLengthPlusOne - 1));
  }
  batch.del("meta", row.key);
}

function undoKey(step: number): Uint8Array {
  const key = new Uint8Array(UNDO_PREFIX.length + 4);
  key.set(UNDO_PREFIX);
  writeUint32(key, UNDO_PREFIX.length, step);
  return key;
}

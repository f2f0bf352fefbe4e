import { createHash, type Hash } from "node:crypto";
import {
  StateMachine,
  STATE_COLUMNS,
  type AppliedPosition,
  type StateColumn,
  CHANGED_LEASES,
  COLUMN_USES,
  comparedValue,
  grantsOrEndsLease,
  isStateColumn,
} from "@quorate/state-machine";
import { MemoryKeyValueStore } from "@quorate/storage";
import { type ColumnRows, decodeSnapshotRows } from "@quorate/wire";

/**
 * Collects the rows of the `meta` column, which come first in a transfer, and reads the state's applied
 * position from them.
 */
export class StatePosition {
  readonly #meta = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);

  /** Adds the rows of the `meta` column, and ignores the rows of other columns. */
  add(rowsByColumn: readonly ColumnRows[]): void {
    const batch = this.#meta.batch();
    for (const { column, keys, values } of rowsByColumn)
      if (column === "meta") keys.forEach((key, index) => batch.put("meta", key, values[index]!));
    if (batch.size > 0) batch.write({ sync: false });
  }

  /** @throws {UnsupportedVersionError} A newer build wrote the rows. */
  get position(): AppliedPosition {
    return new StateMachine({}, { view: this.#meta }).position;
  }
}

/**
 * Hashes everything in a state that can change without a new revision: users, roles, leases, alarms, members
 * and the compact revision. A full and an incremental backup of one state have the same digest.
 *
 * @param chunks Encoded rows. The hashed columns come first, so reading stops before the key-value data.
 */
export async function stateDigest(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of chunks) {
    for (const { column, keys, values } of decodeSnapshotRows(chunk)) {
      if (!isStateColumn(column) || COLUMN_USES[column].inIncrementalBackups !== "all")
        return hash.digest("hex");
      hashComparableRows(hash, column, keys, values);
    }
  }
  return hash.digest("hex");
}

/**
 * Summarizes the changes to metadata and leases in one segment of a continuous backup. Changes to keys are
 * ignored.
 */
export class MetadataChanges {
  readonly #metaHash = createHash("sha256");
  readonly #changedLeases: ColumnRows[] = [];
  #hasAllLeases = false;

  /** A hash that changes whenever users, roles, quotas, alarms, members or the compact revision change. */
  get metaDigest(): string {
    return this.#metaHash.copy().digest("hex");
  }

  add(rowsByColumn: readonly ColumnRows[]): void {
    for (const rows of rowsByColumn) {
      if (rows.column === "meta") hashComparableRows(this.#metaHash, rows.column, rows.keys, rows.values);
      if (rows.column === CHANGED_LEASES) this.#changedLeases.push(rows);
      if (rows.column === "lease") this.#hasAllLeases = true;
    }
  }

  /**
   * True if a lease was granted or has ended after this log index. Also true if the member sent all leases
   * because it didn't know which had changed.
   */
  changesLeases(afterIndex: number): boolean {
    return this.#hasAllLeases || this.#changedLeases.some((rows) => grantsOrEndsLease(rows, afterIndex));
  }
}

/** Adds rows to the hash, without the parts that change in an idle cluster, such as the applied index. */
function hashComparableRows(
  hash: Hash,
  column: StateColumn,
  keys: ColumnRows["keys"],
  values: ColumnRows["values"],
): void {
  for (const [index, key] of keys.entries()) {
    const value = comparedValue(column, key, values[index]!);
    if (value !== undefined)
      hash.update(`${column} ${key.length} ${value.length} `).update(key).update(value);
  }
}

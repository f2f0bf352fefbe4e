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

/** Collects the rows of `meta`, which come first, and returns the position of the state. */
export class StatePosition {
  readonly #meta = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);

  /** Ignores rows of other columns. */
  add(sections: readonly ColumnRows[]): void {
    const batch = this.#meta.batch();
    for (const { column, keys, values } of sections)
      if (column === "meta") keys.forEach((key, index) => batch.put("meta", key, values[index]!));
    if (batch.size > 0) batch.write({ sync: false });
  }

  /** @throws {UnsupportedVersionError} A newer build wrote the rows. */
  get position(): AppliedPosition {
    return new StateMachine({}, { view: this.#meta }).position;
  }
}

/**
 * Hashes all that can change without a new revision: users, roles, leases, alarms, members and the compact
 * revision. A full and an incremental backup of one state have the same digest.
 *
 * @param chunks Encoded rows. Reading ends before the keys, because the columns that count come first.
 */
export async function stateDigest(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of chunks) {
    for (const { column, keys, values } of decodeSnapshotRows(chunk)) {
      if (!isStateColumn(column) || COLUMN_USES[column].inIncrementalBackups !== "all")
        return hash.digest("hex");
      addCompared(hash, column, keys, values);
    }
  }
  return hash.digest("hex");
}

/**
 * Summarizes the changes in a segment of a continuous backup other than those of keys: metadata and leases.
 */
export class MetadataChanges {
  readonly #meta = createHash("sha256");
  readonly #changedLeases: ColumnRows[] = [];
  #hasAllLeases = false;

  /** Differs if users, roles, quotas, alarms, members or the compact revision do. */
  get metaDigest(): string {
    return this.#meta.copy().digest("hex");
  }

  add(sections: readonly ColumnRows[]): void {
    for (const rows of sections) {
      if (rows.column === "meta") addCompared(this.#meta, rows.column, rows.keys, rows.values);
      if (rows.column === CHANGED_LEASES) this.#changedLeases.push(rows);
      if (rows.column === "lease") this.#hasAllLeases = true;
    }
  }

  /** True if a lease was granted or has ended after this entry, or if the member couldn't tell. */
  changesLeases(afterIndex: number): boolean {
    return this.#hasAllLeases || this.#changedLeases.some((rows) => grantsOrEndsLease(rows, afterIndex));
  }
}

function addCompared(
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

import { binaryString, copyBytes, EMPTY_BYTES } from "@quorate/base";
import { withoutTokenKey } from "../auth-row";
import { isMemberLocalRow, type StateView } from "../columns";
import { ALL_RECORDS, isRecordKey } from "../lease-rows";
import { QUOTA_ROWS } from "../quotas/quota-rows";
import type { RestoredRows, RestoringStore } from "./restoring-store";

const BUFFERED_LEASES_MAX = 100_000;

type Rows = Map<string, { readonly key: Uint8Array; readonly value: Uint8Array }>;

/**
 * Buffers the rows of `meta` and `lease` from incremental backups. These rows have no history, so only those
 * of the last backup matter. They are kept in memory, because restoring a day of continuous backup would
 * otherwise write and delete them 86,400 times.
 */
export class ReplacedRows {
  #meta: Rows = new Map();
  /** A lease that has ended has an empty value, until `flush`. */
  #leases: Rows = new Map();
  /** True once a backup had all leases, and not only those that changed. */
  #hasAllLeases = false;
  #isLeaseListOpen = false;

  /** A view of the current backup's rows of `meta`. */
  readonly view: Pick<StateView, "get"> = {
    get: (_column, key) => this.#meta.get(binaryString(key))?.value,
  };

  constructor(private readonly store: RestoringStore) {}

  beginBackup(): void {
    if (this.#leases.size > BUFFERED_LEASES_MAX) this.flush();
    this.#meta = new Map();
    this.#isLeaseListOpen = false;
  }

  /**
   * Adds rows of `meta`, `lease` or `CHANGED_LEASES`.
   *
   * @param rows Of `meta`, `lease` or `CHANGED_LEASES`.
   */
  add({ column, keys, values }: RestoredRows): void {
    if (column === "lease" && !this.#isLeaseListOpen) {
      this.#leases = new Map();
      this.#isLeaseListOpen = true;
      this.#hasAllLeases = true;
    }
    for (const [index, key] of keys.entries()) {
      const value = values[index]!;
      // The keys of each lease are attached again at the end of a restore.
      if (column !== "meta" && isRecordKey(key)) setCopy(this.#leases, key, value);
      if (column === "meta" && !isMemberLocalRow(column, key))
        setCopy(this.#meta, key, withoutTokenKey(column, key, value));
    }
  }

  /** Writes the buffered rows. */
  flush(): void {
    const { store } = this;
    if (this.#meta.size === 0) return;
    store.clearRange("meta", QUOTA_ROWS.from, QUOTA_ROWS.to);
    if (this.#hasAllLeases) store.clearRange("lease", ALL_RECORDS.from, ALL_RECORDS.to);
    const batch = store.batch();
    for (const { key, value } of this.#meta.values()) batch.put("meta", key, value);
    for (const { key, value } of this.#leases.values())
      if (value.length === 0) batch.del("lease", key);
      else batch.put("lease", key, value);
    batch.write({ sync: false });
    this.#meta = new Map();
    this.#leases = new Map();
    this.#hasAllLeases = false;
  }
}

/** Copies the row, which would otherwise keep its whole chunk in memory. */
function setCopy(rows: Rows, key: Uint8Array, value: Uint8Array): void {
  rows.set(binaryString(key), {
    key: copyBytes(key),
    value: value.length === 0 ? EMPTY_BYTES : copyBytes(value),
  });
}

import { binaryString, copyBytes, EMPTY_BYTES } from "@quorate/base";
import { withoutTokenKey } from "../auth-row";
import { isMemberLocalRow, type StateView } from "../columns";
import { ALL_RECORDS, isRecordKey } from "../lease-rows";
import { QUOTA_ROWS } from "../quotas/quota-rows";
import type { RestoredRows, RestoringStore } from "./restoring-store";

const BUFFERED_LEASES_MAX = 100_000;

type Rows = Map<string, { readonly key: Uint8Array; readonly value: Uint8Array }>;

/**
 * Buffers the rows of `meta` and `lease` from incremental backups. These rows have no history, so only the
 * last backup's rows matter. Without the buffer, restoring a day of continuous backup (one segment per
 * second) would write and delete the rows 86,400 times.
 */
export class ReplacedRows {
  #metaRows: Rows = new Map();
  /** The buffered lease rows. A lease that has ended has an empty value, and `flush` deletes its row. */
  #leaseRows: Rows = new Map();
  /** True if a buffered backup listed all leases, and not only the changed leases. */
  #hasAllLeases = false;
  #isReadingFullLeaseList = false;

  /** A view of the current backup's rows of `meta`. */
  readonly view: Pick<StateView, "get"> = {
    get: (_column, key) => this.#metaRows.get(binaryString(key))?.value,
  };

  constructor(private readonly store: RestoringStore) {}

  beginBackup(): void {
    if (this.#leaseRows.size > BUFFERED_LEASES_MAX) this.flush();
    this.#metaRows = new Map();
    this.#isReadingFullLeaseList = false;
  }

  /** Buffers rows of `meta`, `lease` or `CHANGED_LEASES`. */
  add({ column, keys, values }: RestoredRows): void {
    if (column === "lease" && !this.#isReadingFullLeaseList) {
      this.#leaseRows = new Map();
      this.#isReadingFullLeaseList = true;
      this.#hasAllLeases = true;
    }
    for (const [index, key] of keys.entries()) {
      const value = values[index]!;
      // Rows that attach keys to leases are skipped, because the end of the restore rebuilds them.
      if (column !== "meta" && isRecordKey(key)) setCopy(this.#leaseRows, key, value);
      if (column === "meta" && !isMemberLocalRow(column, key))
        setCopy(this.#metaRows, key, withoutTokenKey(column, key, value));
    }
  }

  /** Writes the buffered rows. */
  flush(): void {
    const { store } = this;
    if (this.#metaRows.size === 0) return;
    store.clearRange("meta", QUOTA_ROWS.from, QUOTA_ROWS.to);
    if (this.#hasAllLeases) store.clearRange("lease", ALL_RECORDS.from, ALL_RECORDS.to);
    const batch = store.batch();
    for (const { key, value } of this.#metaRows.values()) batch.put("meta", key, value);
    for (const { key, value } of this.#leaseRows.values())
      if (value.length === 0) batch.del("lease", key);
      else batch.put("lease", key, value);
    batch.write({ sync: false });
    this.#metaRows = new Map();
    this.#leaseRows = new Map();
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

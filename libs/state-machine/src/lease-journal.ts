import { EMPTY_BYTES } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { StateView } from "./columns";
import { tryDecodeLeaseRow, recordKey } from "./lease-rows";
import type { LeaseChange } from "./types";

/**
 * Backup segments store lease changes under this pseudo column name, in place of the column family `lease`.
 * It holds only the records of the leases that have changed. A lease that has ended has an empty value.
 */
export const CHANGED_LEASES = "changed-leases";

export interface ChangedLeases {
  readonly column: string;
  readonly keys: readonly Uint8Array[];
  readonly values: readonly Uint8Array[];
}

/** The journal keeps at least this many lease changes, and at most twice as many. */
const RETAINED_CHANGES = 5000;

/**
 * Remembers which leases the latest entries have changed. Leases have no history in the store, so without
 * this journal a continuous backup would have to read all leases every second. The journal is not part of the
 * replicated state.
 */
export class LeaseJournal {
  readonly #changes: { readonly id: LeaseId; readonly index: number }[] = [];

  /** @param completeAfter The index after which the journal has the changes of all entries. */
  constructor(private completeAfter: number) {}

  /**
   * Records the lease changes of a batch.
   *
   * @param index The index of the batch's last entry.
   */
  add(changes: readonly LeaseChange[], index: number): void {
    for (const { id } of changes) this.#changes.push({ id, index });
    if (this.#changes.length <= 2 * RETAINED_CHANGES) return;
    this.completeAfter = this.#changes.splice(0, this.#changes.length - RETAINED_CHANGES).at(-1)!.index;
  }

  /**
   * Returns the rows of {@link CHANGED_LEASES} for the entries after `index`. Returns `undefined` if the
   * journal no longer reaches back that far.
   */
  rowsAfter(index: number, view: StateView): ChangedLeases | undefined {
    if (index < this.completeAfter) return undefined;
    const laterChanges = this.#changes.slice(
      this.#changes.findLastIndex((change) => change.index <= index) + 1,
    );
    const keys = [...new Set(laterChanges.map(({ id }) => id))].map(recordKey);
    // The values are copied, because the store may reuse the buffer that it returns.
    const values = keys.map((key) => Uint8Array.from(view.get("lease", key) ?? EMPTY_BYTES));
    return { column: CHANGED_LEASES, keys, values };
  }
}

/**
 * True if these rows of {@link CHANGED_LEASES} show that a lease was granted after the log index
 * `afterIndex`, or has ended. Checkpoints of the remaining TTL don't count, because an idle cluster writes
 * them too.
 */
export function grantsOrEndsLease({ keys, values }: ChangedLeases, afterIndex: number): boolean {
  return values.some(
    (value, index) => value.length === 0 || tryDecodeLeaseRow(keys[index]!, value)!.sequence > afterIndex,
  );
}

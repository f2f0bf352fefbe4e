import { EMPTY_BYTES } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { StateView } from "./columns";
import { leaseInRow, recordKey } from "./lease-rows";
import type { LeaseChange } from "./types";

/**
 * In a continuous backup, these rows stand in place of the column `lease`: the records of the leases that have changed. The value of a
 * lease that has ended is empty.
 */
export const CHANGED_LEASES = "changed-leases";

export interface ChangedLeases {
  readonly column: string;
  readonly keys: readonly Uint8Array[];
  readonly values: readonly Uint8Array[];
}

/** At least this many changes are kept, and at most twice as many. */
const CHANGES_KEPT = 5000;

/**
 * Remembers which leases the latest entries have changed. Leases have no history in the store, so without this a backup that is made
 * each second would have to read all of them. It is no part of the replicated state.
 */
export class LeaseJournal {
  readonly #changes: { readonly id: LeaseId; readonly index: number }[] = [];

  /** @param knownAfter The changes of all entries after this one will be added. */
  constructor(private knownAfter: number) {}

  /** @param index The last entry of the batch that made the changes. */
  add(changes: readonly LeaseChange[], index: number): void {
    for (const { id } of changes) this.#changes.push({ id, index });
    if (this.#changes.length <= 2 * CHANGES_KEPT) return;
    this.knownAfter = this.#changes.splice(0, this.#changes.length - CHANGES_KEPT).at(-1)!.index;
  }

  /** Returns the rows of {@link CHANGED_LEASES} for the entries after `index`; `undefined` if some of their changes are forgotten. */
  rowsAfter(index: number, view: StateView): ChangedLeases | undefined {
    if (index < this.knownAfter) return undefined;
    const later = this.#changes.slice(this.#changes.findLastIndex((change) => change.index <= index) + 1);
    const keys = [...new Set(later.map(({ id }) => id))].map(recordKey);
    // A copy, because a store may reuse the memory of its response.
    const values = keys.map((key) => Uint8Array.from(view.get("lease", key) ?? EMPTY_BYTES));
    return { column: CHANGED_LEASES, keys, values };
  }
}

/** True if these rows of {@link CHANGED_LEASES} tell more than the time that leases have left, which changes in an idle cluster too. */
export function grantsOrEndsLease({ keys, values }: ChangedLeases, afterIndex: number): boolean {
  return values.some(
    (value, at) => value.length === 0 || leaseInRow(keys[at]!, value)!.sequence > afterIndex,
  );
}

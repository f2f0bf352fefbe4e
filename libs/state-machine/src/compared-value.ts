import { withoutTokenKey } from "./auth-row";
import { isMemberLocalRow, metaRowKind, type StateColumn } from "./columns";
import { encodeRecord, tryDecodeLeaseRow } from "./lease-rows";
import { compactRevisionBytes } from "./meta-rows";

/**
 * Returns the part of a row that counts when two states at the same revision are compared. What changes in an
 * idle cluster is left out: the applied index, and the remaining time of leases. The rows that list a lease's
 * keys are left out too, because they change only with the revision.
 *
 * @returns `undefined` if nothing of the row counts.
 */
export function comparedValue(
  column: StateColumn,
  key: Uint8Array,
  value: Uint8Array,
): Uint8Array | undefined {
  if (isMemberLocalRow(column, key)) return undefined;
  if (column === "meta" && metaRowKind(key) === "applied") return compactRevisionBytes(value);
  if (column === "lease") {
    const lease = tryDecodeLeaseRow(key, value);
    return lease && encodeRecord({ ...lease, remainingSeconds: 0 });
  }
  return withoutTokenKey(column, key, value);
}

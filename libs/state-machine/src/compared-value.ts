import { withoutTokenKey } from "./auth-row";
import { isMemberLocalRow, metaRowKind, type StateColumn } from "./columns";
import { encodeRecord, tryDecodeLeaseRow } from "./lease-rows";
import { compactRevisionBytes } from "./meta-rows";

/**
 * Returns the part of a row that is compared to decide whether two states at the same revision are equal. It
 * leaves out what changes in an idle cluster: the applied index, and the remaining time of leases. The keys
 * of a lease are left out too, because they change only with the revision.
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

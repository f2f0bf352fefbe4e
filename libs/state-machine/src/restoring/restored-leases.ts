import { EMPTY_BYTES } from "@quorate/base";
import { NO_LEASE } from "@quorate/lease";
import { leaseOfLatest } from "@quorate/mvcc";
import { ALL_ATTACHMENTS, attachmentKey, encodeRecord, recordKey } from "../lease-rows";
import { STEP_ROWS, type RestoringStore } from "./restoring-store";

/**
 * The TTL, in seconds, that a restore gives to a lease whose record is in no backup. Such a lease was granted
 * and ended between two backups, so only its id is known, from the keys attached to it. One hour gives a
 * client that still uses the lease time to renew it. Otherwise the lease's keys expire after that hour.
 */
export const RESTORED_LEASE_TTL_SECONDS = 3600;
const ROWS_PER_WRITE_BATCH = 1000;

/**
 * Rebuilds the attachments of keys to leases, and creates missing leases. Reads all current keys, and
 * yields now and then.
 *
 * @param sequence The grant sequence of created leases.
 */
export function* repairLeases(store: RestoringStore, sequence: number): Generator<void, void> {
  store.clearRange("lease", ALL_ATTACHMENTS.from, ALL_ATTACHMENTS.to);
  const missingLeaseFields = { ttlSeconds: RESTORED_LEASE_TTL_SECONDS, sequence, remainingSeconds: 0 };
  let batch = store.batch();
  let rowsInBatch = 0;
  using rows = store.scan("latest", EMPTY_BYTES, undefined, { expect: Infinity });
  for (let row = rows.next(), rowsRead = 1; row !== undefined; row = rows.next(), rowsRead += 1) {
    if (rowsRead % STEP_ROWS === 0) yield;
    const lease = leaseOfLatest(row.value);
    if (lease === NO_LEASE) continue;
    batch.put("lease", attachmentKey(lease, row.key), EMPTY_BYTES);
    const leaseRowKey = recordKey(lease);
    if (store.get("lease", leaseRowKey) === undefined)
      batch.put("lease", leaseRowKey, encodeRecord({ id: lease, ...missingLeaseFields }));
    rowsInBatch += 1;
    if (rowsInBatch < ROWS_PER_WRITE_BATCH) continue;
    batch.write({ sync: false });
    batch = store.batch();
    rowsInBatch = 0;
  }
  batch.write({ sync: false });
}

import { EMPTY_BYTES } from "@quorate/base";
import { NO_LEASE } from "@quorate/lease";
import { leaseOfLatest } from "@quorate/mvcc";
import { ALL_ATTACHMENTS, attachmentKey, encodeRecord, recordKey } from "../lease-rows";
import { STEP_ROWS, type RestoringStore } from "./restoring-store";

/**
 * The TTL in seconds of a lease that was granted and ended between two backups. No backup has it, so only its
 * id is known, from its keys. A client that still uses the lease renews it within an hour, and the keys of
 * other leases don't stay for ever.
 */
export const RESTORED_LEASE_TTL_SECONDS = 3600;
const BATCH_ROWS = 1000;

/**
 * Attaches exactly the existing keys to their leases and creates missing leases. Reads all of `latest`, and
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
  for (let row = rows.next(), read = 1; row !== undefined; row = rows.next(), read += 1) {
    if (read % STEP_ROWS === 0) yield;
    const lease = leaseOfLatest(row.value);
    if (lease === NO_LEASE) continue;
    batch.put("lease", attachmentKey(lease, row.key), EMPTY_BYTES);
    const record = recordKey(lease);
    if (store.get("lease", record) === undefined)
      batch.put("lease", record, encodeRecord({ id: lease, ...missingLeaseFields }));
    rowsInBatch += 1;
    if (rowsInBatch < BATCH_ROWS) continue;
    batch.write({ sync: false });
    batch = store.batch();
    rowsInBatch = 0;
  }
  batch.write({ sync: false });
}

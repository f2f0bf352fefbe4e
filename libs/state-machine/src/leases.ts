import { ByteArena, copyOf } from "@quorate/base";
import type { LeaseId, LeaseRecord } from "@quorate/lease";
import { ALL_RECORDS, attachmentsOf, idOfRecordKey, recordOf, userKeyOfAttachment } from "./lease-rows";
import type { StateView } from "./columns";

/** Every lease in the store, without its keys. O(leases). */
export function storedLeases(view: StateView): LeaseRecord[] {
  const records: LeaseRecord[] = [];
  using rows = view.scan("lease", ALL_RECORDS.from, ALL_RECORDS.to);
  for (let row = rows.next(); row !== undefined; row = rows.next()) {
    records.push(recordOf(idOfRecordKey(row.key), row.value));
  }
  return records;
}

/** Most leases have few keys, which would not fill a chunk. */
const SINGLE_COPIES_MAX = 100;

/** The keys attached to one lease, ascending. O(keys of the lease). */
export function storedLeaseKeys(view: StateView, id: LeaseId): Uint8Array[] {
  const keys: Uint8Array[] = [];
  // Rows of a scan need several times the memory of copies that share a chunk.
  const memory = new ByteArena();
  const { from, to } = attachmentsOf(id);
  using rows = view.scan("lease", from, to, { keysOnly: true });
  for (let row = rows.next(); row !== undefined; row = rows.next()) {
    const key = userKeyOfAttachment(row.key);
    keys.push(keys.length < SINGLE_COPIES_MAX ? copyOf(key) : memory.copy(key));
  }
  return keys;
}

import type { ExportedQuota, ExportedUsers } from "../export/export-format";

/** A key at the imported revision. */
export interface CurrentKey {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** 0 if the key has no lease. */
  readonly lease: bigint;
}

export interface ImportedLease {
  readonly id: bigint;
  /** TTL for the new lease. */
  readonly ttlSeconds: number;
}

/**
 * The minimum TTL of a lease that has nearly expired, so that the import can renew it until its keys are read
 * back.
 */
const REMAINING_SECONDS_MIN = 5;

/**
 * Returns a lease whose TTL is the time that the original had left.
 *
 * @param grantedSeconds 0 if the lease ended during the export.
 */
export function importedLease(id: bigint, grantedSeconds: number, remainingSeconds: number): ImportedLease {
  return {
    id,
    ttlSeconds: Math.min(grantedSeconds || Infinity, Math.max(remainingSeconds, REMAINING_SECONDS_MIN)),
  };
}

/** The contents of a file. The whole file is checked before the first key is read. */
export interface ImportSource {
  /** Revision of the original cluster, or 0 if the file names none. */
  readonly revision: number;
  readonly leases: readonly ImportedLease[];
  readonly keyCount: number;
  /** `undefined`: the file has no users and no roles. */
  readonly users: ExportedUsers | undefined;
  /** The quotas. Only exports have them. */
  readonly quotas?: readonly ExportedQuota[];
  /** Returns each key once. */
  keys(): Iterable<CurrentKey>;
}

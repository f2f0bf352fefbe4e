import type { ExportedQuota, ExportedUsers } from "../export/export-format";

/** A key with its value and lease, as it was at the revision that is imported. */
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
 * The minimum TTL for an imported lease. A lease that had nearly expired gets this TTL, so that the import
 * can keep the lease alive until its keys are verified.
 */
const IMPORTED_TTL_SECONDS_MIN = 5;

/**
 * Returns the lease to grant on import. Its TTL is the time that the original lease had left.
 *
 * @param grantedSeconds 0 if the lease ended during the export.
 */
export function importedLease(id: bigint, grantedSeconds: number, remainingSeconds: number): ImportedLease {
  return {
    id,
    ttlSeconds: Math.min(grantedSeconds || Infinity, Math.max(remainingSeconds, IMPORTED_TTL_SECONDS_MIN)),
  };
}

/** The contents of a file to import. The whole file is checked before the first key is read. */
export interface ImportSource {
  /** Revision of the original cluster, or 0 if the file names none. */
  readonly revision: number;
  readonly leases: readonly ImportedLease[];
  readonly keyCount: number;
  /** The users and roles, or `undefined` if the file has none. */
  readonly users: ExportedUsers | undefined;
  /** The quotas, if the file's format can hold any. */
  readonly quotas?: readonly ExportedQuota[];
  /** Returns each key once. */
  keys(): Iterable<CurrentKey>;
}

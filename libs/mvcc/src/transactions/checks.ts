import { rangeContains } from "../model/key-range";
import type { MvccError } from "../model/errors";
import {
  NO_LEASE,
  type KeyRange,
  type LeaseId,
  type PutRequest,
  type RangeRequest,
  type Revision,
} from "../model/types";
import type { ReadView } from "../model/view";

/** The set of existing leases, against which the lease of a put is checked. */
export interface LeaseTable {
  has(id: LeaseId): boolean;
}

/** The store's current revision, and the compact revision, which is the oldest that reads can request. */
export interface StoreRevisions {
  readonly revision: Revision;
  readonly compactRevision: Revision;
}

/** Checks the revision of a range outside a transaction. 0 and negative numbers mean the current revision. */
export function checkRange(request: RangeRequest, revisions: StoreRevisions): MvccError | undefined {
  return request.revision <= 0 ? undefined : checkRevision(request.revision, revisions);
}

/**
 * Checks the revision of a range inside a transaction. As in etcd, only 0 means the current revision there.
 */
export function checkRangeOfTxn(request: RangeRequest, revisions: StoreRevisions): MvccError | undefined {
  return request.revision === 0 ? undefined : checkRevision(request.revision, revisions);
}

/** Checks a put outside a transaction. */
export function checkPut(view: ReadView, request: PutRequest, leases: LeaseTable): MvccError | undefined {
  return checkLease(request, leases) ?? checkKeyExists(view, request, []);
}

/**
 * Checks a put inside a transaction. As in etcd, the key is checked before the lease.
 *
 * @param deletedBefore Ranges that the transaction deletes before the put. A key in these ranges has no value
 *   or lease to keep.
 */
export function checkPutOfTxn(
  view: ReadView,
  request: PutRequest,
  leases: LeaseTable,
  deletedBefore: readonly KeyRange[],
): MvccError | undefined {
  return checkKeyExists(view, request, deletedBefore) ?? checkLease(request, leases);
}

function checkLease(request: PutRequest, leases: LeaseTable): MvccError | undefined {
  const isLeaseValid = request.lease === NO_LEASE || request.ignoreLease || leases.has(request.lease);
  return isLeaseValid ? undefined : { code: "lease-not-found" };
}

/** Checks that the key exists, if the put uses `ignore_value` or `ignore_lease`. */
function checkKeyExists(
  view: ReadView,
  request: PutRequest,
  deletedBefore: readonly KeyRange[],
): MvccError | undefined {
  if (!request.ignoreValue && !request.ignoreLease) return undefined;
  const keyExists = view.get("latest", request.key) !== undefined;
  const isDeletedByTxn = deletedBefore.some((range) => rangeContains(range, request.key));
  return keyExists && !isDeletedByTxn ? undefined : { code: "key-not-found" };
}

/**
 * Checks whether the store can be hashed up to `revision`. As in etcd, 0 and negative numbers are allowed.
 */
export function checkHash(revision: Revision, revisions: StoreRevisions): MvccError | undefined {
  return revision <= 0 ? undefined : checkRevision(revision, revisions);
}

/**
 * Checks whether the store can be compacted at `revision`, which must be above the last compaction and not in
 * the future.
 */
export function checkCompact(revision: Revision, revisions: StoreRevisions): MvccError | undefined {
  if (revision <= revisions.compactRevision) return compactedError(revision, revisions);
  return revision > revisions.revision ? futureRevisionError(revision, revisions) : undefined;
}

function checkRevision(requested: Revision, revisions: StoreRevisions): MvccError | undefined {
  if (requested > revisions.revision) return futureRevisionError(requested, revisions);
  return requested < revisions.compactRevision ? compactedError(requested, revisions) : undefined;
}

function compactedError(requested: Revision, revisions: StoreRevisions): MvccError {
  return { code: "compacted", requested, compacted: revisions.compactRevision };
}

function futureRevisionError(requested: Revision, revisions: StoreRevisions): MvccError {
  return { code: "future-revision", requested, current: revisions.revision };
}

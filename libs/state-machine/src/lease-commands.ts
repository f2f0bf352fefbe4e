import { LEASE_TTL_SECONDS_MAX, NO_LEASE, type LeaseRecord } from "@quorate/lease";
import type { WriteSession } from "@quorate/mvcc";
import type { LeaseSession } from "./lease-session";
import type { Quotas } from "./quotas/quotas";
import type {
  CommandOutcome,
  CommittedEntry,
  LeaseCheckpointRequest,
  LeaseExpireRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
} from "./types";

/**
 * The parts of the state that a lease command works with. The command's changes make up one revision of
 * `session`.
 */
export interface LeaseStore {
  readonly session: WriteSession;
  readonly leases: LeaseSession;
  readonly quotas: Quotas;
  readonly entry: CommittedEntry;
}

/**
 * Grants a lease. The checks run in the same order as in etcd, so that a grant with two faults gets the same
 * error.
 */
export function grantLease(
  { session, leases, quotas, entry }: LeaseStore,
  request: LeaseGrantRequest,
  user: string | undefined,
): CommandOutcome {
  const { id } = request;
  if (id === NO_LEASE) return { ok: false, error: { code: "lease-not-found" } };
  if (request.ttlSeconds > LEASE_TTL_SECONDS_MAX)
    return { ok: false, error: { code: "lease-ttl-too-large" } };
  if (leases.has(id)) return { ok: false, error: { code: "lease-exists" } };
  const error = quotas.chargeLease(id, user);
  if (error !== undefined) return { ok: false, error };
  const ttlSeconds = Math.max(1, request.ttlSeconds);
  leases.grant(id, ttlSeconds, entry.index);
  const { revision } = session;
  return { ok: true, response: { kind: "lease-grant", response: { revision, id, ttlSeconds } } };
}

export function revokeLease(store: LeaseStore, { id }: LeaseRevokeRequest): CommandOutcome {
  const record = store.leases.find(id);
  if (record === undefined) return { ok: false, error: { code: "lease-not-found" } };
  deleteKeys(store, record);
  store.leases.end(record);
  store.quotas.leaseEnded(id);
  const revision = store.session.visibleRevision;
  return { ok: true, response: { kind: "lease-revoke", response: { revision } } };
}

/**
 * Ends an expired lease. It does nothing if the expiry was decided in another term than that of its log
 * entry. It also does nothing if the request is about an earlier lease with the same id.
 */
export function expireLease(store: LeaseStore, { id, sequence, term }: LeaseExpireRequest): CommandOutcome {
  const record = store.leases.find(id);
  const expired = term === store.entry.term && record?.sequence === sequence;
  if (expired) deleteKeys(store, record);
  const revision = store.session.visibleRevision;
  if (expired) {
    store.leases.end(record, revision);
    store.quotas.leaseEnded(id);
  }
  return { ok: true, response: { kind: "lease-expire", response: { revision, expired } } };
}

export function checkpointLeases(
  { session, leases, entry }: LeaseStore,
  { term, checkpoints }: LeaseCheckpointRequest,
): CommandOutcome {
  for (const { id, sequence, remainingSeconds } of term === entry.term ? checkpoints : []) {
    const record = leases.find(id);
    if (record?.sequence === sequence) leases.checkpoint(record, remainingSeconds);
  }
  return { ok: true, response: { kind: "lease-checkpoint", response: { revision: session.revision } } };
}

/** Deletes the attached keys in key order, all at one revision. Without keys no revision is used. */
function deleteKeys({ session, leases }: LeaseStore, { id }: LeaseRecord): void {
  for (const keyPage of leases.detachAllKeys(id)) session.deleteKeys(keyPage);
}

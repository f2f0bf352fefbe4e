import type { Change } from "./history";
import { violated } from "./violation";

/** A lease from the view of its holder. */
export interface HeldLease {
  /** Hexadecimal. */
  readonly id: string;
  readonly ttlMs: number;
  /** The times when acknowledged grants and renewals were sent. The TTL can't have started earlier. */
  readonly acknowledged: number[];
  /**
   * All keys that were attached to this lease, acknowledged or not. No other lease has them, and only the end of this
   * lease deletes them.
   */
  readonly keys: string[];
  /** The time when the holder revoked the lease, which may then end at any time. Infinity: never. */
  revokedAt: number;
}

/** Counts about the leases of a run. */
export interface LeaseFacts {
  /** The number of leases with keys that expired. */
  readonly expired: number;
  readonly renewals: number;
}

/**
 * Checks the guarantees for leases:
 *
 * - all keys of a lease are deleted at one revision, and none is left in the end;
 * - this happens only after the TTL has passed since each acknowledged grant and renewal, unless the holder revoked
 *   the lease.
 *
 * @param log All changes, read after all leases had ended.
 * @param appliedAt The time when a revision was first seen. If that is later than it really happened, an early end may
 *   be missed, but no correct store is rejected.
 * @throws {HistoryViolation}
 */
export function checkLeases(
  leases: readonly HeldLease[],
  log: readonly Change[],
  appliedAt: (revision: number) => number,
): LeaseFacts {
  const changes = Map.groupBy(log, ({ key }) => key);
  let expired = 0;
  for (const lease of leases) {
    const { id, ttlMs, acknowledged, revokedAt } = lease;
    const facts = { id, ttlMs, acknowledged, revokedAt };
    const ofLease = lease.keys.flatMap((key) => changes.get(key) ?? []);
    const ends = new Set(ofLease.filter(({ value }) => value === undefined).map(({ revision }) => revision));
    const living = lease.keys.filter((key) => changes.get(key)?.at(-1)?.value !== undefined);
    if (living.length > 0) violated("keys were not deleted with their lease", { ...facts, living });
    if (ends.size > 1) violated("a lease ended at more than one revision", { ...facts, ends: [...ends] });
    for (const revision of ends) {
      const at = appliedAt(revision);
      if (revokedAt <= at) continue;
      expired += 1;
      for (const since of acknowledged) {
        if (at < since + ttlMs)
          violated("keys were deleted before their lease expired", { ...facts, revision, at, since });
      }
    }
  }
  const renewals = leases.reduce((sum, { acknowledged }) => sum + Math.max(0, acknowledged.length - 1), 0);
  return { expired, renewals };
}

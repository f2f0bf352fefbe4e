import type { Change } from "./history";
import { reportViolation } from "./violation";

/** A lease as its holder has seen it. */
export interface RecordedLease {
  /** The lease's id, in hexadecimal. */
  readonly id: string;
  readonly ttlMs: number;
  /** The times when acknowledged grants and renewals were sent. The TTL can't have started earlier. */
  readonly acknowledged: number[];
  /**
   * All keys that were attached to this lease, acknowledged or not. No other lease has them, and only the end
   * of this lease deletes them.
   */
  readonly keys: string[];
  /** The time when the holder revoked the lease, which may then end at any time. Infinity: never. */
  revokedAt: number;
}

/** Counts about the leases of a run. */
export interface LeaseStatistics {
  /** The number of leases with keys that expired. */
  readonly expired: number;
  readonly renewals: number;
}

/**
 * Checks the guarantees for leases:
 *
 * - all keys of a lease are deleted at one revision, and none is left in the end;
 * - this happens only after the TTL has passed since each acknowledged grant and renewal, unless the holder
 *   revoked the lease.
 *
 * @param log All changes, read after all leases had ended.
 * @param appliedAt The time when a revision was first seen. If that is later than it really happened, an
 *   early end may be missed, but no correct store is rejected.
 * @throws {HistoryViolation}
 */
export function checkLeases(
  leases: readonly RecordedLease[],
  log: readonly Change[],
  appliedAt: (revision: number) => number,
): LeaseStatistics {
  const changes = Map.groupBy(log, ({ key }) => key);
  let expired = 0;
  for (const lease of leases) {
    const { id, ttlMs, acknowledged, revokedAt } = lease;
    const details = { id, ttlMs, acknowledged, revokedAt };
    const leaseChanges = lease.keys.flatMap((key) => changes.get(key) ?? []);
    const endRevisions = new Set(
      leaseChanges.filter(({ value }) => value === undefined).map(({ revision }) => revision),
    );
    const survivingKeys = lease.keys.filter((key) => changes.get(key)?.at(-1)?.value !== undefined);
    if (survivingKeys.length > 0)
      reportViolation("keys were not deleted with their lease", { ...details, living: survivingKeys });
    if (endRevisions.size > 1)
      reportViolation("a lease ended at more than one revision", { ...details, ends: [...endRevisions] });
    for (const revision of endRevisions) {
      const endedAt = appliedAt(revision);
      if (revokedAt <= endedAt) continue;
      expired += 1;
      for (const renewedAt of acknowledged) {
        if (endedAt < renewedAt + ttlMs)
          reportViolation("keys were deleted before their lease expired", {
            ...details,
            revision,
            at: endedAt,
            since: renewedAt,
          });
      }
    }
  }
  const renewals = leases.reduce((sum, { acknowledged }) => sum + Math.max(0, acknowledged.length - 1), 0);
  return { expired, renewals };
}

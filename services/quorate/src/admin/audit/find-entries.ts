import { entryMatcher, type AuditEntry, type AuditQuery } from "@quorate/kv-gateway";
import type { AuditSource } from "./sources";
import { deletingEnds, leasesIn } from "./lease-ends";

export interface AuditAnswer {
  /** Oldest first. */
  readonly entries: readonly AuditEntry[];
  /** The grants of the leases in them, by the lease. */
  readonly grants: ReadonlyMap<string, AuditEntry>;
  readonly warnings: readonly string[];
}

/** Entries that are looked at to find out which lease a key had. */
const HISTORY_MAX = 100_000;

/** Finds the entries that a query asks for. For keys, these include the ends of leases that deleted them. */
export async function findEntries(query: AuditQuery, source: AuditSource): Promise<AuditAnswer> {
  const { key, prefix } = query;
  if (key === undefined && prefix === undefined) {
    const { entries, warnings } = await source(query);
    return answerOf(entries, query, warnings);
  }
  // The other conditions count afterwards: the lease of a key may come from another user, or from long ago.
  const range = { ...(key !== undefined && { key }), ...(prefix !== undefined && { prefix }) };
  const ofKeys = await source({ ...range, limit: HISTORY_MAX });
  const leases = leasesIn(ofKeys.entries);
  const ofLeases = leases.length === 0 ? undefined : await source({ leases, limit: HISTORY_MAX });
  const ends = deletingEnds(ofKeys.entries, ofLeases?.entries ?? []);
  const entries = [...ofKeys.entries, ...ends].filter(entryMatcher(query));
  const ended = new Set(
    entries.flatMap(({ operation, lease }) => (operation === "LeaseExpired" ? (lease ?? []) : [])),
  );
  const grants = (ofLeases?.entries ?? []).filter(
    ({ operation, lease }) => operation === "LeaseGrant" && ended.has(lease ?? ""),
  );
  return answerOf([...entries, ...grants], query, [...ofKeys.warnings, ...(ofLeases?.warnings ?? [])]);
}

function answerOf(
  found: readonly AuditEntry[],
  { limit }: AuditQuery,
  warnings: readonly string[],
): AuditAnswer {
  const sorted = [...found].sort((a, b) => (a.time < b.time ? -1 : a.time > b.time ? 1 : a.n - b.n));
  const grants = new Map(
    sorted.flatMap((entry) =>
      entry.operation === "LeaseGrant" && entry.lease !== undefined ? [[entry.lease, entry] as const] : [],
    ),
  );
  return { entries: sorted.slice(-limit), grants, warnings };
}

import { entryMatcher, type AuditEntry, type AuditQuery } from "@quorate/kv-gateway";
import type { AuditSource, FoundEntries } from "./sources";
import { findLeaseDeletions, attachedLeases } from "./lease-ends";

export interface AuditQueryResult extends Pick<FoundEntries, "gaps" | "warnings"> {
  /** The matching entries, oldest first. */
  readonly entries: readonly AuditEntry[];
  /** The LeaseGrant audit entries that were found, by lease id. */
  readonly grants: ReadonlyMap<string, AuditEntry>;
}

/** The maximum number of audit entries that are read to find out which lease a key was attached to. */
const KEY_HISTORY_ENTRIES_MAX = 100_000;

/**
 * Finds the audit entries that match a query. A query for keys also finds the lease expiries and revocations
 * that deleted those keys.
 */
export async function findEntries(query: AuditQuery, source: AuditSource): Promise<AuditQueryResult> {
  const { key, prefix } = query;
  if (key === undefined && prefix === undefined) {
    const searchResult = await source(query);
    return toResult(searchResult.entries, query, [searchResult]);
  }
  // Search by key only, and apply the other filters afterwards. The entry that attached a key to its lease
  // may be from another user, or from before `--since`.
  const keyFilter = { ...(key !== undefined && { key }), ...(prefix !== undefined && { prefix }) };
  const keySearchResult = await source({ ...keyFilter, limit: KEY_HISTORY_ENTRIES_MAX });
  const leases = attachedLeases(keySearchResult.entries);
  const leaseSearchResult =
    leases.length === 0 ? undefined : await source({ leases, limit: KEY_HISTORY_ENTRIES_MAX });
  const leaseDeletions = findLeaseDeletions(keySearchResult.entries, leaseSearchResult?.entries ?? []);
  const entries = [...keySearchResult.entries, ...leaseDeletions].filter(entryMatcher(query));
  const expiredLeases = new Set(
    entries.flatMap(({ operation, lease }) => (operation === "LeaseExpired" ? (lease ?? []) : [])),
  );
  const expiredLeaseGrants = (leaseSearchResult?.entries ?? []).filter(
    ({ operation, lease }) => operation === "LeaseGrant" && expiredLeases.has(lease ?? ""),
  );
  return toResult([...entries, ...expiredLeaseGrants], query, [
    keySearchResult,
    ...(leaseSearchResult ? [leaseSearchResult] : []),
  ]);
}

function toResult(
  entries: readonly AuditEntry[],
  { limit, since = "" }: AuditQuery,
  searchResults: readonly FoundEntries[],
): AuditQueryResult {
  const sorted = [...entries].sort((a, b) => (a.time < b.time ? -1 : a.time > b.time ? 1 : a.n - b.n));
  const grantsByLeaseId = new Map(
    sorted.flatMap((entry) =>
      entry.operation === "LeaseGrant" && entry.lease !== undefined ? [[entry.lease, entry] as const] : [],
    ),
  );
  const shown = sorted.slice(-limit);
  const gaps = searchResults.flatMap((result) => result.gaps);
  const warnings = searchResults.flatMap((result) => result.warnings);
  // A log that was cut leaves a gap only if its older entries could be among those that are shown.
  const cutTimes = searchResults.flatMap((result) => result.cutTimes).filter((time) => time >= since);
  const cutTime = cutTimes.sort().at(-1);
  if (cutTime !== undefined && (shown.length < limit || cutTime > shown[0]!.time))
    gaps.push(
      `a log has too many entries for one search, so those before ${cutTime} are missing. Narrow the search, or give a later --since`,
    );
  else if (cutTime !== undefined || sorted.length > limit)
    warnings.push(`only the newest ${limit} entries are shown. For older ones, raise --limit`);
  return { entries: shown, grants: grantsByLeaseId, gaps, warnings };
}

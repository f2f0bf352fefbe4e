import { parseKeyText } from "@quorate/inspection";
import type { AuditEntry } from "./audit-entry";
import { isSelected, selectKey, selectPrefix, type KeySelection } from "./key-selection";

/** A search of the audit log. An entry must match all fields that are set. */
export interface AuditQuery {
  /** A percent-encoded key (see `keyText`). An entry with a range that contains this key matches, too. */
  readonly key?: string;
  /** A percent-encoded key prefix. */
  readonly prefix?: string;
  readonly user?: string;
  /**
   * The name of an operation, such as `DeleteRange`, or an action on a key, such as `delete`. The match is
   * case-insensitive.
   */
  readonly operation?: string;
  /** True: only refused requests. */
  readonly denied?: boolean;
  /** Older entries don't match. The time is in ISO 8601 format and UTC, as in the entries. */
  readonly since?: string;
  /** Lease ids in hexadecimal. Only the entries that granted or ended one of these leases match. */
  readonly leases?: readonly string[];
  /** The maximum number of entries to return. If more entries match, the newest are returned. */
  readonly limit: number;
}

/** The operations that begin or end a lease. */
const LEASE_OPERATIONS: ReadonlySet<string> = new Set(["LeaseGrant", "LeaseRevoke", "LeaseExpired"]);

/** Returns a predicate for the entries that match the query. */
export function entryMatcher(query: AuditQuery): (entry: AuditEntry) => boolean {
  const { key, prefix, user, denied, since } = query;
  const keySelections: KeySelection[] = [];
  if (key !== undefined) keySelections.push(selectKey(parseKeyText(key)));
  if (prefix !== undefined) keySelections.push(selectPrefix(parseKeyText(prefix)));
  const operation = query.operation?.toLowerCase();
  const leases = query.leases && new Set(query.leases);
  return (entry) => {
    if (since !== undefined && entry.time < since) return false;
    if (user !== undefined && entry.user !== user) return false;
    if (denied === true && entry.outcome !== "denied") return false;
    if (leases !== undefined && !(LEASE_OPERATIONS.has(entry.operation) && leases.has(entry.lease ?? "")))
      return false;
    const matchingKeys = (entry.keys ?? []).filter((key) =>
      keySelections.every((selection) => isSelected(key, selection)),
    );
    if (keySelections.length > 0 && matchingKeys.length === 0) return false;
    return (
      operation === undefined ||
      entry.operation.toLowerCase() === operation ||
      matchingKeys.some((auditedKey) => auditedKey.do === operation)
    );
  };
}

/**
 * Returns a fast test on the raw lines of the audit log, so that most lines need not be parsed. The test may
 * accept a line that doesn't match the query, but never rejects a line that does.
 */
export function linePrefilter({ key, prefix, since, leases }: AuditQuery): (line: string) => boolean {
  const keyAsJson = key === undefined || prefix !== undefined ? undefined : JSON.stringify(key);
  const leaseIds = leases && new Set(leases);
  return (line) => {
    if (
      since !== undefined &&
      line.startsWith(TIME_FIELD_PREFIX) &&
      line.slice(TIME_FIELD_PREFIX.length) < since
    )
      return false;
    if (leaseIds !== undefined)
      return line.match(LEASE_ID_PATTERN)?.some((lease) => leaseIds.has(lease)) === true;
    return (
      keyAsJson === undefined ||
      line.includes(keyAsJson) ||
      line.includes('"end":') ||
      line.includes('"keySha256":')
    );
  };
}

const LEASE_ID_PATTERN = /(?<="lease":")[^"]*/g;
/** The beginning of every line of the audit log. The entry's time follows it. */
const TIME_FIELD_PREFIX = '{"time":"';

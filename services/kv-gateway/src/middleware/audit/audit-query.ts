import { keyOfText } from "@quorate/inspection";
import type { AuditEntry } from "./audit-entry";
import { isSelected, selectKey, selectPrefix, type KeySelection } from "./key-selection";

/** Which entries somebody wants to see. An entry must fit all fields that are given. */
export interface AuditQuery {
  /** A key, spelled as `keyText` does. A range with this key fits, too. */
  readonly key?: string;
  /** The beginning of keys, spelled in the same way. */
  readonly prefix?: string;
  readonly user?: string;
  /** The name of an operation, such as `DeleteRange`, or what it did with a key, such as `delete`. Case doesn't count. */
  readonly operation?: string;
  /** True: only refused requests. */
  readonly denied?: boolean;
  /** A time as in entries. */
  readonly since?: string;
  /** Only what granted or ended these leases, in hexadecimal. */
  readonly leases?: readonly string[];
  /** The largest number of entries. The newest ones are chosen. */
  readonly limit: number;
}

/** Entries that tell of the beginning and the end of a lease. */
const LEASE_OPERATIONS: ReadonlySet<string> = new Set(["LeaseGrant", "LeaseRevoke", "LeaseExpired"]);

/** Returns a function that tells whether an entry fits. */
export function entryMatcher(query: AuditQuery): (entry: AuditEntry) => boolean {
  const { key, prefix, user, denied, since } = query;
  const selections: KeySelection[] = [];
  if (key !== undefined) selections.push(selectKey(keyOfText(key)));
  if (prefix !== undefined) selections.push(selectPrefix(keyOfText(prefix)));
  const operation = query.operation?.toLowerCase();
  const leases = query.leases && new Set(query.leases);
  return (entry) => {
    if (since !== undefined && entry.time < since) return false;
    if (user !== undefined && entry.user !== user) return false;
    if (denied === true && entry.outcome !== "denied") return false;
    if (leases !== undefined && !(LEASE_OPERATIONS.has(entry.operation) && leases.has(entry.lease ?? "")))
      return false;
    const named = (entry.keys ?? []).filter((one) => selections.every((each) => isSelected(one, each)));
    if (selections.length > 0 && named.length === 0) return false;
    return (
      operation === undefined ||
      entry.operation.toLowerCase() === operation ||
      named.some((one) => one.do === operation)
    );
  };
}

/** Returns a quick test that no line fails whose entry fits. Most lines need not be parsed then. */
export function linePrefilter({ key, prefix, since, leases }: AuditQuery): (line: string) => boolean {
  const text = key === undefined || prefix !== undefined ? undefined : JSON.stringify(key);
  const wanted = leases && new Set(leases);
  return (line) => {
    if (since !== undefined && line.startsWith(TIME_FIELD) && line.slice(TIME_FIELD.length) < since)
      return false;
    if (wanted !== undefined) return line.match(LEASE_FIELDS)?.some((lease) => wanted.has(lease)) === true;
    return (
      text === undefined || line.includes(text) || line.includes('"end":') || line.includes('"keySha256":')
    );
  };
}

const LEASE_FIELDS = /(?<="lease":")[^"]*/g;
const TIME_FIELD = '{"time":"';

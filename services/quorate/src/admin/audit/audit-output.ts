import type { AuditedKey, AuditEntry } from "@quorate/kv-gateway";

/** The maximum number of keys that are printed for one audit entry. `--json` prints all keys. */
const KEYS_SHOWN_MAX = 5;
/** The range end that means "all keys from the start on": a zero byte, as the audit log escapes it. */
const UNBOUNDED_RANGE_END = "%00";

const PAST_TENSE_BY_ACTION: Readonly<Record<AuditedKey["do"], string>> = {
  compare: "compared",
  read: "read",
  put: "put",
  delete: "deleted",
  watch: "watched",
  grant: "granted",
  revoke: "revoked",
};

/** Formats an entry as one readable line: time, gateway, caller, operation and outcome. */
export function entryLine(entry: AuditEntry, grantsByLeaseId: ReadonlyMap<string, AuditEntry>): string {
  const { time, gateway, operation, within, revision, outcome, error, trace } = entry;
  const operationText = within === undefined ? operation : `${operation} (${within})`;
  const parts = [
    time,
    gateway,
    callerText(entry, grantsByLeaseId),
    operationText,
    ...detailTexts(entry),
    ...(outcome === "ok" ? [] : [`${outcome.toUpperCase()}: ${error ?? ""}`]),
    ...(revision === undefined ? [] : [`revision ${revision}`]),
    ...(trace === undefined ? [] : [`trace ${trace}`]),
  ];
  return parts.filter((part) => part !== "").join("  ");
}

/**
 * Describes who made the audited request. A lease expiry has no caller, so the text names the client that
 * requested the lease instead.
 */
function callerText(entry: AuditEntry, grantsByLeaseId: ReadonlyMap<string, AuditEntry>): string {
  if (entry.operation === "LeaseExpired") {
    const grant = grantsByLeaseId.get(entry.lease ?? "");
    return grant === undefined
      ? "nobody renewed the lease"
      : `nobody renewed the lease of ${identityText(grant)}`;
  }
  return identityText(entry);
}

function identityText({ user, service, address }: AuditEntry): string {
  const addressText = service === undefined ? address : `${address} (service ${service})`;
  return [user, addressText].filter((part) => part !== undefined).join(" at ");
}

function detailTexts({ keys = [], lease, details = {} }: AuditEntry): string[] {
  const shownKeyTexts = keys.slice(0, KEYS_SHOWN_MAX).map(describeAuditedKey);
  const omittedCount = keys.length - shownKeyTexts.length;
  return [
    ...(lease === undefined ? [] : [`lease ${lease}`]),
    ...Object.entries(details).map(([name, text]) => `${name} ${text}`),
    [...shownKeyTexts, ...(omittedCount > 0 ? [`and ${omittedCount} more`] : [])].join(", "),
  ];
}

function describeAuditedKey({ do: action, key, end, keyBytes, lease, deleted }: AuditedKey): string {
  const truncationText = keyBytes === undefined ? "" : `… (${keyBytes} bytes)`;
  const endText = end === UNBOUNDED_RANGE_END ? " and all after it" : ` up to ${end}`;
  const rangeText = end === undefined ? "" : endText;
  const deletedCountText = deleted === undefined || end === undefined ? "" : ` (${deleted} keys)`;
  const notFoundText = deleted === 0 && end === undefined ? " (there was none)" : "";
  const leaseSuffix = lease === undefined ? "" : ` with lease ${lease}`;
  return `${PAST_TENSE_BY_ACTION[action]} ${key}${truncationText}${rangeText}${deletedCountText}${notFoundText}${leaseSuffix}`;
}

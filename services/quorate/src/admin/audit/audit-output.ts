import type { AuditedKey, AuditEntry } from "@quorate/kv-gateway";

/** How many keys of an entry its line shows. `--json` shows all. */
const KEYS_SHOWN_MAX = 5;
/** The range end that means "all keys from the start on": a zero byte, as the audit log escapes it. */
const NO_END = "%00";

const ACTIONS: Readonly<Record<AuditedKey["do"], string>> = {
  compare: "compared",
  read: "read",
  put: "put",
  delete: "deleted",
  watch: "watched",
  grant: "granted",
  revoke: "revoked",
};

/** Formats an entry as one readable line: time, gateway, caller, operation and outcome. */
export function entryLine(entry: AuditEntry, grants: ReadonlyMap<string, AuditEntry>): string {
  const { time, gateway, operation, within, revision, outcome, error, trace } = entry;
  const name = within === undefined ? operation : `${operation} (${within})`;
  const parts = [
    time,
    gateway,
    callerText(entry, grants),
    name,
    ...detailTexts(entry),
    ...(outcome === "ok" ? [] : [`${outcome.toUpperCase()}: ${error ?? ""}`]),
    ...(revision === undefined ? [] : [`revision ${revision}`]),
    ...(trace === undefined ? [] : [`trace ${trace}`]),
  ];
  return parts.filter((part) => part !== "").join("  ");
}

/**
 * Describes the caller of an entry. An expired lease has no caller, so the client that granted it is named
 * instead.
 */
function callerText(entry: AuditEntry, grants: ReadonlyMap<string, AuditEntry>): string {
  if (entry.operation === "LeaseExpired") {
    const grant = grants.get(entry.lease ?? "");
    return grant === undefined
      ? "nobody renewed the lease"
      : `nobody renewed the lease of ${identityText(grant)}`;
  }
  return identityText(entry);
}

function identityText({ user, service, address }: AuditEntry): string {
  const origin = service === undefined ? address : `${address} (service ${service})`;
  return [user, origin].filter((part) => part !== undefined).join(" at ");
}

function detailTexts({ keys = [], lease, details = {} }: AuditEntry): string[] {
  const shown = keys.slice(0, KEYS_SHOWN_MAX).map(keyLine);
  const omittedCount = keys.length - shown.length;
  return [
    ...(lease === undefined ? [] : [`lease ${lease}`]),
    ...Object.entries(details).map(([name, text]) => `${name} ${text}`),
    [...shown, ...(omittedCount > 0 ? [`and ${omittedCount} more`] : [])].join(", "),
  ];
}

function keyLine({ do: action, key, end, keyBytes, lease, deleted }: AuditedKey): string {
  const truncation = keyBytes === undefined ? "" : `… (${keyBytes} bytes)`;
  const endText = end === NO_END ? " and all after it" : ` up to ${end}`;
  const range = end === undefined ? "" : endText;
  const count = deleted === undefined || end === undefined ? "" : ` (${deleted} keys)`;
  const notFound = deleted === 0 && end === undefined ? " (there was none)" : "";
  const attached = lease === undefined ? "" : ` with lease ${lease}`;
  return `${ACTIONS[action]} ${key}${truncation}${range}${count}${notFound}${attached}`;
}

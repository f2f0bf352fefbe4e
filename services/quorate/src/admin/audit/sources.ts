import { type AuditEntry, type AuditQuery, parseAuditEntry, searchAuditLog } from "@quorate/kv-gateway";
import { pushAll } from "@quorate/base";

export interface FoundEntries {
  /** The matching entries, unsorted. Several gateways may have recorded the same lease expiry. */
  readonly entries: readonly AuditEntry[];
  /** Reasons why the result may be incomplete, such as a member that didn't respond. One sentence each. */
  readonly warnings: readonly string[];
}

/** Searches one or more audit logs. */
export type AuditSource = (query: AuditQuery) => Promise<FoundEntries>;

/**
 * Searches audit logs on this machine.
 *
 * @param paths The current file of each log. Rotated files in the same directory are searched too.
 */
export function fileSource(paths: readonly string[]): AuditSource {
  return async (query) => {
    const entries: AuditEntry[] = [];
    const warnings: string[] = [];
    for (const path of paths) {
      const { lines, isCut, unreadableLines } = searchAuditLog(path, query);
      pushAll(
        entries,
        lines.map((line) => parseAuditEntry(line)!),
      );
      if (isCut) warnings.push(`${path} has older entries that fit, too`);
      if (unreadableLines > 0) warnings.push(`${path} has ${unreadableLines} lines that are no entries`);
    }
    return { entries, warnings };
  };
}

import { type AuditEntry, type AuditQuery, parseAuditEntry, searchAuditLog } from "@quorate/kv-gateway";
import { pushAll } from "@quorate/base";

export interface FoundEntries {
  /** The matching entries, unsorted. Several gateways may have recorded the same lease expiry. */
  readonly entries: readonly AuditEntry[];
  /** Reasons why entries are missing, such as a member that didn't respond. One sentence each. */
  readonly gaps: readonly string[];
  /** Observations that don't show that a log wasn't searched. One sentence each. */
  readonly warnings: readonly string[];
  /** For each log that has more matches than it has returned: the time of its oldest returned entry. */
  readonly cutTimes: readonly string[];
}

/** Returns the time of the oldest entry. The list is empty if there is no entry. */
export function oldestTimeOf(entries: readonly AuditEntry[]): string[] {
  return entries
    .map(({ time }) => time)
    .sort()
    .slice(0, 1);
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
    const cutTimes: string[] = [];
    for (const path of paths) {
      const { lines, isCut, unreadableLines } = searchAuditLog(path, query);
      const entriesOfLog = lines.map((line) => parseAuditEntry(line)!);
      pushAll(entries, entriesOfLog);
      if (isCut) pushAll(cutTimes, oldestTimeOf(entriesOfLog));
      if (unreadableLines > 0) warnings.push(`${path} has ${unreadableLines} lines that are no entries`);
    }
    return { entries, gaps: [], warnings, cutTimes };
  };
}

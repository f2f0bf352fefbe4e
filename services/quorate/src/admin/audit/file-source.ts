import { pushAll } from "@quorate/base";
import { entryOf, searchAuditLog, type AuditEntry } from "@quorate/kv-gateway";
import type { AuditSource } from "./audit-source";

/** Searches audit logs on this machine. @param paths The current file of each; those before it are found beside it. */
export function fileSource(paths: readonly string[]): AuditSource {
  return async (query) => {
    const entries: AuditEntry[] = [];
    const warnings: string[] = [];
    for (const path of paths) {
      const { lines, isCut, unreadableLines } = searchAuditLog(path, query);
      pushAll(
        entries,
        lines.map((line) => entryOf(line)!),
      );
      if (isCut) warnings.push(`${path} has older entries that fit, too`);
      if (unreadableLines > 0) warnings.push(`${path} has ${unreadableLines} lines that are no entries`);
    }
    return { entries, warnings };
  };
}

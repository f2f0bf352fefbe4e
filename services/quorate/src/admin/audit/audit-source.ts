import type { AuditEntry, AuditQuery } from "@quorate/kv-gateway";

export interface FoundEntries {
  /** In no order. Gateways may have recorded the same end of a lease. */
  readonly entries: readonly AuditEntry[];
  /** What the reader must know of the result, such as a member that didn't answer. One sentence each. */
  readonly warnings: readonly string[];
}

/** Searches one or more audit logs. */
export type AuditSource = (query: AuditQuery) => Promise<FoundEntries>;

import type { SideReport } from "../inputs";
import type { RecordChange } from "../record";

/** What a running member does about its predecessor or its successor. */
export interface Reaction {
  readonly changes?: readonly RecordChange[];
  /** Whether the member restarts after the changes. Only a start can read the whole log, or stop Raft. */
  readonly restarts?: boolean;
  readonly conflict?: Conflict | undefined;
  /**
   * The report for the other side. It goes into this member's leader notices, and directly to `urls`, where
   * those notices don't arrive.
   */
  readonly outgoingReport?: { readonly report: SideReport; readonly urls: readonly string[] } | undefined;
}

/**
 * The state of the conflict between the two clusters, for the operator. `where` is the peer URL or the name
 * of a member of the other side.
 */
export type Conflict =
  | { readonly kind: "outliving"; readonly where: string; readonly hasLeader: boolean }
  | { readonly kind: "fenced"; readonly where: string | undefined }
  | { readonly kind: "serving"; readonly where: string | undefined };

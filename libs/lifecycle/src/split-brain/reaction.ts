import type { SideReport } from "../inputs";
import type { RecordChange } from "../record";

/**
 * What a running member does when its cluster meets another cluster across a recovery: either the cluster
 * that it replaced, or the cluster that was created to replace it.
 */
export interface Reaction {
  readonly changes?: readonly RecordChange[];
  /**
   * Whether the member restarts after applying `changes`. Some decisions need a restart, because they must
   * read the whole log while Raft is stopped.
   */
  readonly restarts?: boolean;
  readonly conflict?: Conflict | undefined;
  /**
   * The split-brain report for the other cluster. It is included in this member's leader notices. It is also
   * sent directly to the peer URLs in `urls`, which those notices don't reach.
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

import type { SideReport } from "../inputs";
import type { RecordChange } from "../record";

/**
 * What a running member does when it finds another cluster that a recovery links to its own. The other
 * cluster is either the one that the member's cluster replaced, or the one that was created to replace the
 * member's cluster.
 */
export interface Reaction {
  /** The changes to make to the stored member record. */
  readonly changes?: readonly RecordChange[];
  /**
   * Whether the member restarts after applying `changes`. Some decisions need a restart, because they must
   * read the whole log while Raft is stopped.
   */
  readonly restarts?: boolean;
  readonly conflict?: Conflict | undefined;
  /**
   * The split-brain report for the other cluster. The report is included in this member's leader notices. It
   * is also sent directly to the peer URLs in `urls`, because the notices don't reach those.
   */
  readonly outgoingReport?: { readonly report: SideReport; readonly urls: readonly string[] } | undefined;
}

/**
 * The state of the conflict between this cluster and one that a recovery links to it, as shown to the
 * operator. `where` is the peer URL or the name of a member of the other side.
 * - "outliving": this cluster has taken writes since a recovery tried to replace it, and goes on.
 * - "fenced": there is a split brain, and this side has stopped serving.
 * - "serving": there is a split brain, and this side serves.
 */
export type Conflict =
  | { readonly kind: "outliving"; readonly where: string; readonly hasLeader: boolean }
  | { readonly kind: "fenced"; readonly where: string | undefined }
  | { readonly kind: "serving"; readonly where: string | undefined };

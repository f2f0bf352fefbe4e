import type { StateMachine } from "./state-machine";

/**
 * Whether the data may still vote. *Retired* data are intact, but must never vote in their cluster again.
 * They stay in place until a leader would admit their member under a new id, and are quarantined then.
 */
export type Retirement = { readonly state: "none" } | Retired;

export type Retired = RetirementCause & {
  /**
   * The retirement holds only in this cluster, and not in one that `--force-new-cluster` or `quorate recover`
   * makes of the data.
   */
  readonly clusterId: bigint;
  /**
   * Set if the data have writes that the cluster lacks. The operator is told of them after the quarantine.
   */
  readonly extraWrites?: ExtraWrites | undefined;
};

export type RetirementCause =
  /** The disk was rolled back to an earlier state, so the member has forgotten votes and entries. */
  | { readonly state: "rolled-back" }
  /**
   * The data have committed entries that the leader lacks. `fromIndex` is the first of them, if it is known.
   */
  | { readonly state: "diverged"; readonly fromIndex?: number | undefined }
  | { readonly state: "removed" }
  /**
   * The member must go to another cluster: the successor of its own, or the predecessor of a cancelled
   * recovery.
   */
  | { readonly state: "replaced" };

/** The revisions that retired data have, and that their cluster may lack. */
export interface ExtraWrites {
  /** The first revision that the cluster may lack. `undefined`: it is unknown. */
  readonly fromRevision?: number | undefined;
  /** The last revision of the data. `undefined` if they could not be read. */
  readonly toRevision?: number | undefined;
}

export const RETIREMENT: StateMachine<Retirement> = [
  [["none"], "rolled-back", "a peer knows a later start of it"],
  [["none"], "diverged", "the leader lacks its committed entries"],
  [["none"], "removed", "healing has given its place away"],
  [["none", "rolled-back", "diverged", "removed"], "replaced", "a recovery replaces its cluster"],
  [["rolled-back", "diverged", "removed", "replaced"], "none", "the operator makes it a new cluster"],
];

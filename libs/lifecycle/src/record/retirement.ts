import type { StateMachine } from "./state-machine";

/**
 * Whether the member's data may still be used for voting. *Retired* data are intact, but must never vote in
 * their cluster again. They stay in place until a leader confirms that it would add their member under a new
 * id. Then they are moved aside (quarantined).
 */
export type Retirement = { readonly state: "none" } | Retired;

export type Retired = RetirementCause & {
  /**
   * The cluster in which the data must not vote again. The data may still become a new cluster, by
   * `--force-new-cluster` or `quorate recover`.
   */
  readonly clusterId: bigint;
  /**
   * Set if the data have writes that the cluster lacks. The operator is told about these writes when the data
   * are moved aside (quarantined).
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
   * The member must join another cluster, for one of two reasons. Either a recovery has replaced its cluster.
   * Or the recovery that created its cluster was cancelled, so that the member returns to the former cluster.
   */
  | { readonly state: "replaced" };

/**
 * The range of revisions that a member's retired data (barred from voting) contain, and that the cluster may
 * lack.
 */
export interface ExtraWrites {
  /** The first revision that the cluster may lack. `undefined`: it is unknown. */
  readonly fromRevision?: number | undefined;
  /** The last revision of the data. `undefined` if they could not be read. */
  readonly toRevision?: number | undefined;
}

export const RETIREMENT_TRANSITIONS: StateMachine<Retirement> = [
  [["none"], "rolled-back", "a peer knows a later start of it"],
  [["none"], "diverged", "the leader lacks its committed entries"],
  [["none"], "removed", "healing has given its place away"],
  [["none", "rolled-back", "diverged", "removed"], "replaced", "a recovery replaces its cluster"],
  [["rolled-back", "diverged", "removed", "replaced"], "none", "the operator makes it a new cluster"],
];

import type { StateMachine } from "./state-machine";

/**
 * Whether the data may still vote. *Retired* data are whole, but must never vote in their cluster again. They stay in place until a leader
 * would admit their member under a new id, and are quarantined then.
 */
export type Retirement = { readonly state: "none" } | Retired;

export type Retired = RetirementCause & {
  /** The retirement holds only in this cluster, and not in one that `--force-new-cluster` or `quorate recover` makes of the data. */
  readonly clusterId: bigint;
  /** Set if the data have writes that the cluster lacks. The operator is told of them after the quarantine. */
  readonly extraWrites?: ExtraWrites | undefined;
};

export type RetirementCause =
  /** The disk has gone back in time, so it has forgotten votes and entries. */
  | { readonly state: "rolled-back" }
  /** `fromIndex` is the first entry that the leader lacks, if it is known. */
  | { readonly state: "diverged"; readonly fromIndex?: number | undefined }
  | { readonly state: "removed" }
  /** The member must go to another cluster: the successor of its own, or the predecessor of a cancelled recovery. */
  | { readonly state: "replaced" };

export interface ExtraWrites {
  /** The first revision that the cluster may lack. `undefined`: it is unknown. */
  readonly fromRevision?: number | undefined;
  /** `undefined`: the data could not be read. */
  readonly toRevision?: number | undefined;
}

export const RETIREMENT: StateMachine<Retirement> = [
  [["none"], "rolled-back", "a peer knows a later start of it"],
  [["none"], "diverged", "the leader lacks its committed entries"],
  [["none"], "removed", "healing has given its place away"],
  [["none", "rolled-back", "diverged", "removed"], "replaced", "a recovery replaces its cluster"],
  [["rolled-back", "diverged", "removed", "replaced"], "none", "the operator makes it a new cluster"],
];

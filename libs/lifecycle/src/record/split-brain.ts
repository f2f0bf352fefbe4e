import type { Ancestor, RecoveryId } from "@quorate/lineage";
import type { StateMachine } from "./state-machine";

/**
 * Whether the member is in a split brain. A split brain involves two clusters: one that a recovery created,
 * and the one that it was meant to replace. Each has writes that the other lacks.
 */
export type SplitBrain = { readonly state: "none" } | Side;

/** What a member stores about its own side of a split brain. */
export interface Side {
  /**
   * The newer cluster is "serving". The older one is "fenced": it neither votes nor serves until
   * `quorate recover --keep` chooses a side.
   */
  readonly state: "serving" | "fenced";
  /**
   * The id of this member's cluster. The split-brain state applies only to that cluster, and not to a new
   * cluster that `--force-new-cluster` creates from the same data.
   */
  readonly clusterId: bigint;
  readonly otherSide: OtherSide;
}

/**
 * The cluster on the other side of a split brain. `nextRevision` is the revision at which that cluster began.
 * Its clients have seen that revision, so `quorate recover --keep` must continue at a higher one.
 */
export type OtherSide = RecoveryId & Pick<Ancestor, "nextRevision">;

export const SPLIT_BRAIN_TRANSITIONS: StateMachine<SplitBrain> = [
  [["none", "serving"], "fenced", "it and its successor both have new writes"],
  [["none"], "serving", "its predecessor reports new writes"],
  [["serving"], "none", "those reports end, or the operator keeps a side"],
  [["fenced"], "none", "the operator keeps a side"],
];

import type { Ancestor, RecoveryId } from "@quorate/lineage";
import type { StateMachine } from "./state-machine";

/**
 * In a split brain, a cluster and the one that a recovery has made of it each have writes that the other
 * lacks.
 */
export type SplitBrain = { readonly state: "none" } | Side;

export interface Side {
  /**
   * The newer cluster is "serving". The older one is "fenced": it neither votes nor serves until
   * `quorate recover --keep` chooses a side.
   */
  readonly state: "serving" | "fenced";
  /**
   * This member's cluster. The state holds only there, and not in one that `--force-new-cluster` makes of the
   * data.
   */
  readonly clusterId: bigint;
  readonly otherSide: OtherSide;
}

/**
 * The other cluster of a split brain. `quorate recover --keep` must continue above its `nextRevision`,
 * because its clients have seen that revision.
 */
export type OtherSide = RecoveryId & Pick<Ancestor, "nextRevision">;

export const SPLIT_BRAIN: StateMachine<SplitBrain> = [
  [["none", "serving"], "fenced", "it and its successor both have new writes"],
  [["none"], "serving", "its predecessor reports new writes"],
  [["serving"], "none", "those reports end, or the operator keeps a side"],
  [["fenced"], "none", "the operator keeps a side"],
];

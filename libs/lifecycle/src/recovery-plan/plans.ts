import type { Ancestor, Lineage } from "@quorate/lineage";
import type { MemberRecord } from "../record";
import type { SurveyedCopy, KnownMember, LossReport, Survey } from "../recovery";
import type { WitnessFinding } from "./witness-finding";
import type { WitnessReading } from "./witness-reading";

/** A data directory on the machine of the command. */
export interface RecoveryDirectory {
  readonly path: string;
  readonly record: MemberRecord;
  /** The ids in its data. `undefined`: it has none, or they can't be read. */
  readonly ids: { readonly clusterId: bigint; readonly memberId: bigint } | undefined;
  /** True for the directory of a raft-node, false for that of `quorate member`. */
  readonly isSeparateNode: boolean;
  readonly isRunning: boolean;
  /** True if a recovery was confirmed here, and has not finished. */
  readonly hasUnfinishedRecovery: boolean;
  readonly hasEtcdData: boolean;
}

/** One side of a split brain, as the member in `directory` knows it. */
export interface SplitBrainSide {
  readonly directory: RecoveryDirectory;
  readonly lineage: Lineage;
  /** True if this side has stopped serving. */
  readonly isFenced: boolean;
  readonly otherSide: Ancestor;
}

/** What the operator is shown, and confirms. */
export type RecoveryPlan = KeepPlan | NewClusterPlan;

/**
 * The serving side of a split brain stays the cluster. One of its members only records that the operator has
 * given up the other side.
 */
export interface KeepPlan extends SplitBrainSide {
  readonly kind: "keep-side";
}

/** The copy that becomes the cluster, with the directory and the member that it runs as. */
export interface CopyChoice {
  readonly survey: Survey;
  readonly chosen: SurveyedCopy;
  readonly directory: RecoveryDirectory;
  /** The only voter of the new cluster. Without an id, it gets a new one. */
  readonly member: Omit<KnownMember, "id"> & { readonly id: bigint | undefined };
  /** True if the copy's log goes on where it is. Otherwise its state is restored as a new member. */
  readonly isInPlace: boolean;
  /** The other side of a split brain, whose writes the operator gives up. */
  readonly otherSide: Ancestor | undefined;
}

export interface NewClusterPlan extends CopyChoice {
  readonly kind: "new-cluster";
  /** The revision at which the new cluster begins. */
  readonly revision: number;
  readonly losses: LossReport;
  readonly witness: WitnessReading;
  /** `undefined` if the cluster has no witness. */
  readonly finding: WitnessFinding | undefined;
  /**
   * Set if the data have run at other addresses, so that they may be a clone of a live cluster. The witness
   * is then the original's, and is left alone.
   */
  readonly clone: { readonly isOriginalAlive: boolean } | undefined;
}

import type { Ancestor, Lineage } from "@quorate/lineage";
import type { MemberRecord } from "../record";
import type { SurveyedCopy, KnownMember, LossReport, Survey } from "../recovery";
import type { WitnessFinding } from "./witness-finding";
import type { WitnessReading } from "./witness-reading";

/** A data directory on the machine of the command. */
export interface RecoveryDirectory {
  readonly path: string;
  readonly record: MemberRecord;
  /**
   * The cluster id and member id in the directory's data. `undefined` if the directory has no data, or they
   * can't be read.
   */
  readonly ids: { readonly clusterId: bigint; readonly memberId: bigint } | undefined;
  /** True for the directory of a raft-node, false for that of `quorate member`. */
  readonly isSeparateNode: boolean;
  /** Whether a member is running in this directory. */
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
 * The plan for keeping the side of a split brain that still serves. No new cluster is created. One member
 * only records that the operator has given up the other side's writes.
 */
export interface KeepPlan extends SplitBrainSide {
  readonly kind: "keep-side";
}

/**
 * The copy (a member's data or a backup) from which the new cluster is made, and the data directory and
 * member that will run it.
 */
export interface CopyChoice {
  readonly survey: Survey;
  readonly chosen: SurveyedCopy;
  readonly directory: RecoveryDirectory;
  /** The only voter of the new cluster. If `id` is `undefined`, the member gets a new id. */
  readonly member: Omit<KnownMember, "id"> & { readonly id: bigint | undefined };
  /**
   * True if the new cluster continues the chosen member's Raft log in its current directory. Otherwise the
   * chosen data are restored into a new member.
   */
  readonly isInPlace: boolean;
  /** The other side of a split brain, whose writes the operator gives up. */
  readonly otherSide: Ancestor | undefined;
}

export interface NewClusterPlan extends CopyChoice {
  readonly kind: "new-cluster";
  /** The revision at which the new cluster begins. */
  readonly revision: number;
  readonly losses: LossReport;
  /** What was read from the witness store. */
  readonly witness: WitnessReading;
  /** What the witness store shows about possible losses. `undefined` if the cluster has no witness. */
  readonly finding: WitnessFinding | undefined;
  /**
   * True if the data have run at other addresses before, so that they may be a clone of a live cluster. The
   * witness store may then belong to the original cluster, so the recovery deletes nothing there.
   */
  readonly mayBeClone: boolean;
}

import type { Survey } from "../recovery";
import type { RecoveryPlan, RecoveryDirectory } from "./plans";
import type { WitnessReading } from "./witness-reading";

/** The input of `planRecovery`. */
export interface RecoveryInput {
  readonly options: RecoveryOptions;
  /** The data directories on this machine, as they are now. There is at least one. */
  readonly directories: readonly RecoveryDirectory[];
  /** The plan that the operator has confirmed at the prompt. */
  readonly confirmedPlan?: RecoveryPlan | undefined;
  /**
   * The responses to the planner's questions. A confirmation clears them, because the prompt may have been
   * open for long.
   */
  readonly responses: RecoveryResponses;
  /** Returns the revision to which a cluster would jump now, if `newest` is the highest one that is known. */
  readonly revisionAfter: (newest: number) => number;
}

/** The flags of the command. */
export interface RecoveryOptions {
  /** The name of the copy that the operator has chosen. */
  readonly use?: string | undefined;
  /** The name of the member that is to run in an empty directory. */
  readonly name?: string | undefined;
  readonly bumpRevision?: number | undefined;
  readonly keep?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
  readonly yes?: boolean | undefined;
}

export interface RecoveryResponses {
  readonly survey?: Survey;
  /** A second survey, taken once the members have had time to notice that their leader lacks a majority. */
  readonly laterSurvey?: Survey;
  readonly witness?: WitnessReading;
  /**
   * A second reading of the witness, taken when a voter writes its next witness note, or once that note is
   * overdue.
   */
  readonly laterWitness?: WitnessReading;
}

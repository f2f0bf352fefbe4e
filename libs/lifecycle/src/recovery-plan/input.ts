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
   * The responses to the planner's queries. They are cleared when the operator confirms, because the prompt
   * may have been open for a long time.
   */
  readonly responses: RecoveryResponses;
  /**
   * Returns the revision at which a new cluster would start now. The revision is derived from the wall clock,
   * and is above `newest`, the highest known revision.
   */
  readonly revisionAfter: (newest: number) => number;
}

/** The flags of the command. */
export interface RecoveryOptions {
  /** `--use`: the name of the member or backup whose data the operator has chosen. */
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
  /**
   * A second survey of the members, taken after they have had time to notice that their leader has lost its
   * majority.
   */
  readonly laterSurvey?: Survey;
  readonly witness?: WitnessReading;
  /**
   * A second reading of the witness store. Running voters write a progress note there periodically. This
   * reading is taken when the next note appears, or once that note is overdue.
   */
  readonly laterWitness?: WitnessReading;
}

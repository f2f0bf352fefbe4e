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
   * The responses to the queries of `planRecovery`. They are cleared when the operator confirms the plan,
   * because they may have become stale while the prompt was open.
   */
  readonly responses: RecoveryResponses;
  /**
   * Returns the revision at which a new cluster would start now. The revision is derived from the wall clock,
   * and is above `newest`, the highest known revision.
   */
  readonly revisionAfter: (newest: number) => number;
}

/** The flags of `quorate recover`. */
export interface RecoveryOptions {
  /** `--use`: the name of the member or backup whose data the operator has chosen. */
  readonly use?: string | undefined;
  /** The name of the member that is to run in an empty directory. */
  readonly name?: string | undefined;
  /** `--bump-revision`: by how much the new cluster's first revision exceeds the highest known revision. */
  readonly bumpRevision?: number | undefined;
  /** `--keep`: keep this machine's side of a split brain. */
  readonly keep?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
  /** `--yes`: don't ask for confirmation. */
  readonly yes?: boolean | undefined;
}

export interface RecoveryResponses {
  /** What was found of the cluster's members and backups. */
  readonly survey?: Survey;
  /**
   * A second survey of the members, taken after they have had time to notice that their leader has lost its
   * majority.
   */
  readonly laterSurvey?: Survey;
  /** The first reading of the witness store. */
  readonly witness?: WitnessReading;
  /**
   * A second reading of the witness store, which shows whether a voter still runs. Running voters
   * periodically write a progress note to that store. The second reading is taken when the next note appears,
   * or once that note is overdue.
   */
  readonly laterWitness?: WitnessReading;
}

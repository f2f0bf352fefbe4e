import type { Survey } from "../recovery";
import type { Plan, RecoveryDirectory } from "./plans";
import type { WitnessReading } from "./witness-reading";

/** All that `planRecovery` knows. */
export interface RecoveryFacts {
  readonly options: RecoveryOptions;
  /** The data directories on this machine, as they are now. There is at least one. */
  readonly directories: readonly RecoveryDirectory[];
  /** The plan that the operator has confirmed at the prompt. */
  readonly confirmed?: Plan | undefined;
  /** The responses to the planner's questions. A confirmation clears them, because the prompt may have been open for long. */
  readonly answers: RecoveryAnswers;
  /** Returns the revision to which a cluster would jump now, if `newest` is the highest one that is known. */
  readonly revisionAfter: (newest: number) => number;
}

/** The flags of the command. */
export interface RecoveryOptions {
  /** The name of the copy that the operator has chosen. */
  readonly use?: string | undefined;
  /** The member that runs in an empty directory. */
  readonly name?: string | undefined;
  readonly bumpRevision?: number | undefined;
  readonly keep?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
  readonly yes?: boolean | undefined;
}

export interface RecoveryAnswers {
  readonly survey?: Survey;
  /** Taken once the members have had the time to notice that their leader lacks a majority. */
  readonly laterSurvey?: Survey;
  readonly witness?: WitnessReading;
  /** Taken at the next note of a voter, or once that note is overdue. */
  readonly laterWitness?: WitnessReading;
}

import type { SignOfLife, Survey } from "../recovery";
import type { RecoveryPlan, RecoveryDirectory } from "./plans";
import type { WitnessReading } from "./witness-reading";

/**
 * What the command does next. It first shows the survey and the plan that the step has, unless it has shown
 * them already.
 */
export type RecoveryStep = { readonly survey?: Survey; readonly plan?: RecoveryPlan } & (
  | { readonly kind: "ask"; readonly query: RecoveryQuery }
  | { readonly kind: "refuse"; readonly refusal: RecoveryRefusal }
  /** Carries out the recovery that was confirmed earlier in this directory. */
  | { readonly kind: "finish"; readonly directory: RecoveryDirectory }
  | { readonly kind: "end-dry-run"; readonly plan: RecoveryPlan }
  /** Prompts the operator, unless `--yes` is given, and goes on with the plan as `confirmed`. */
  | { readonly kind: "confirm"; readonly plan: RecoveryPlan }
  | { readonly kind: "order"; readonly plan: RecoveryPlan }
);

/**
 * A query that the planner makes of the command. `about` names the field of `RecoveryResponses` that takes
 * the response.
 */
export type RecoveryQuery =
  | { readonly about: "survey" | "laterSurvey" }
  | (WitnessQuery & { readonly about: "witness" })
  | (WitnessQuery & { readonly about: "laterWitness"; readonly before: WitnessReading });

interface WitnessQuery {
  /** The survey, which names the voters and their witness keys. */
  readonly survey: Survey;
  /** The directory whose member knows how to reach the witness. */
  readonly directory: RecoveryDirectory;
}

/** Why nothing was changed. `chosen` is the name of the copy that `--use` would take nevertheless. */
export type RecoveryRefusal =
  | { readonly kind: "split-brain" | "use-on-serving-side" | "keep-needs-intact-data" | "no-copy" }
  | { readonly kind: "different-clusters"; readonly clusterIds: readonly bigint[] }
  | { readonly kind: "cluster-lives"; readonly sign: SignOfLife }
  | { readonly kind: "no-such-copy"; readonly name: string }
  | { readonly kind: "copy-elsewhere"; readonly member: string }
  /** The clusters of these copies have replaced or outlived each other in a cycle. */
  | { readonly kind: "no-newest-cluster"; readonly copies: readonly string[] }
  | { readonly kind: "members-not-asked"; readonly members: readonly string[]; readonly chosen: string }
  | { readonly kind: "unreadable-copies"; readonly fixes: readonly string[]; readonly chosen: string }
  | { readonly kind: "unreadable-witness" | "restore-while-running"; readonly chosen: string }
  | { readonly kind: "etcd-data"; readonly path: string }
  | { readonly kind: "unknown-member"; readonly path: string; readonly members: readonly string[] }
  /**
   * A voter has written to the witness while the command ran. `isAlive` is true if that voter is certainly
   * running.
   */
  | { readonly kind: "witness-note"; readonly member: string; readonly isAlive: boolean }
  /** This refusal and the next report what changed while the prompt was open. */
  | { readonly kind: "fuller-copy" | "witness-claimed" }
  | { readonly kind: "directory-changed"; readonly path: string };

export function ask(query: RecoveryQuery): RecoveryStep {
  return { kind: "ask", query };
}

export function refuse(refusal: RecoveryRefusal): RecoveryStep {
  return { kind: "refuse", refusal };
}

import type { SignOfLife, Survey } from "../recovery";
import type { RecoveryPlan, RecoveryDirectory } from "./plans";
import type { WitnessReading } from "./witness-reading";

/**
 * What `quorate recover` does next. If the step has a `survey` or a `plan` that the command has not printed
 * yet, the command prints these first.
 */
export type RecoveryStep = { readonly survey?: Survey; readonly plan?: RecoveryPlan } & (
  | { readonly kind: "ask"; readonly query: RecoveryQuery }
  | { readonly kind: "refuse"; readonly refusal: RecoveryRefusal }
  /** Carries out the recovery that was confirmed earlier in this directory. */
  | { readonly kind: "finish"; readonly directory: RecoveryDirectory }
  | { readonly kind: "end-dry-run"; readonly plan: RecoveryPlan }
  /**
   * Asks the operator for confirmation, unless `--yes` is given. Then the planner is called again with this
   * plan as `confirmedPlan`.
   */
  | { readonly kind: "confirm"; readonly plan: RecoveryPlan }
  /** Carries out the plan, by storing its recovery intent in the data directory. */
  | { readonly kind: "order"; readonly plan: RecoveryPlan }
);

/**
 * A request for information from `planRecovery` to the command that calls it. `about` names the field of
 * `RecoveryResponses` that receives the response.
 */
export type RecoveryQuery =
  | { readonly about: "survey" | "laterSurvey" }
  | (WitnessQuery & { readonly about: "witness" })
  | (WitnessQuery & { readonly about: "laterWitness"; readonly before: WitnessReading });

interface WitnessQuery {
  /**
   * What was found of the cluster, including its voters and the keys of their objects in the witness store.
   */
  readonly survey: Survey;
  /** The directory whose member knows how to reach the witness. */
  readonly directory: RecoveryDirectory;
}

/**
 * Why `quorate recover` refuses to act. `chosen` names the best copy that was found, which the operator can
 * force with `--use`.
 */
export type RecoveryRefusal =
  | { readonly kind: "split-brain" | "use-on-serving-side" | "keep-needs-intact-data" | "no-copy" }
  | { readonly kind: "different-clusters"; readonly clusterIds: readonly bigint[] }
  | { readonly kind: "cluster-lives"; readonly sign: SignOfLife }
  | { readonly kind: "no-such-copy"; readonly name: string }
  | { readonly kind: "copy-elsewhere"; readonly member: string }
  /**
   * None of these copies belongs to a clearly newest cluster. Their clusters form a cycle, in which each has
   * replaced another one.
   */
  | { readonly kind: "no-newest-cluster"; readonly copies: readonly string[] }
  | { readonly kind: "members-not-asked"; readonly members: readonly string[]; readonly chosen: string }
  | {
      readonly kind: "unreadable-copies";
      readonly instructionsToRead: readonly string[];
      readonly chosen: string;
    }
  | { readonly kind: "unreadable-witness" | "restore-while-running"; readonly chosen: string }
  | { readonly kind: "etcd-data"; readonly path: string }
  | { readonly kind: "unknown-member"; readonly path: string; readonly members: readonly string[] }
  /**
   * A voter has written to the witness while the command ran. `isAlive` is true if that voter is certainly
   * running.
   */
  | { readonly kind: "witness-note"; readonly member: string; readonly isAlive: boolean }
  /**
   * While the prompt was open, a more up-to-date copy appeared ("fuller-copy"), or the witness store showed a
   * new loss of writes ("witness-claimed").
   */
  | { readonly kind: "fuller-copy" | "witness-claimed" }
  /** The data directory changed while the prompt was open. */
  | { readonly kind: "directory-changed"; readonly path: string };

export function ask(query: RecoveryQuery): RecoveryStep {
  return { kind: "ask", query };
}

export function refuse(refusal: RecoveryRefusal): RecoveryStep {
  return { kind: "refuse", refusal };
}

/** Turns the restore planner's refusal into a message that has the command line for each alternative. */
import { HistoryChoiceError, PointUnavailableError, requestForPlan, type RestorePlan } from "@quorate/backup";
import { CommandError } from "../../terminal/command-error";
import { rewriteCommandLine } from "../../terminal/rewrite-command-line";
import { isoTimeText } from "../../terminal/time-text";
import { originalArgs } from "../../terminal/arg-bytes";
import { historyTable } from "./history-table";
import { withAbsoluteTimes } from "./time-flag";

/** A state that the user may restore instead, and the command that does so. */
export interface RestoreAlternative {
  readonly description: string;
  readonly command: string;
}

/** Builds the command line that restores the state of a given plan. */
export type CommandBuilder = (plan: RestorePlan) => string;

const RESTORE_POINT_FLAGS = [
  "--backup",
  "--to-revision",
  "--to-time",
  "--as-of",
  "--plan",
  "--history",
  "--users-from",
];

/**
 * Returns the current command line with some flags replaced.
 *
 * @param droppedFlags The flags to remove. Each of these flags takes a value, which is removed too.
 */
export function commandLineWith(droppedFlags: readonly string[], addedArgs: readonly string[]): string {
  return rewriteCommandLine(withAbsoluteTimes(originalArgs()), droppedFlags, addedArgs);
}

/**
 * Returns the current command line, changed to select the plan's restore point. Used by `restore`, by
 * `recover`, and by `undelete` without `--as-of`.
 */
export function commandWithPointFlags(plan: RestorePlan): string {
  const { history, target } = requestForPlan(plan);
  return commandLineWith(
    RESTORE_POINT_FLAGS,
    history === undefined
      ? ["--backup", target.backup]
      : ["--history", history, "--to-revision", `${target.revision}`],
  );
}

/** Returns the current command line, changed to select the plan's revision with `--as-of`. */
export function commandWithAsOf({ point }: RestorePlan): string {
  return commandLineWith(["--as-of", "--plan"], ["--as-of", `${point.revision}`]);
}

/**
 * If the requested restore point is unavailable or ambiguous, returns a `CommandError` that lists the
 * alternatives. Other errors are returned unchanged.
 */
export function explainedRefusal(error: unknown, buildCommand: CommandBuilder): unknown {
  if (error instanceof PointUnavailableError)
    return restoreRefusalError(
      error.message,
      error.alternatives.map((plan) => toAlternative(plan, buildCommand)),
      error,
    );
  if (!(error instanceof HistoryChoiceError)) return error;
  if (error.histories.length > 0) process.stderr.write(`${historyTable(error.histories)}\n`);
  const alternatives = error.histories.map(({ id }) => ({
    description: `the history ${id}`,
    command: commandLineWith(["--history"], ["--history", id]),
  }));
  return restoreRefusalError(error.message, alternatives, error);
}

export function toAlternative(plan: RestorePlan, buildCommand: CommandBuilder): RestoreAlternative {
  return {
    description: `revision ${plan.point.revision}, written by ${isoTimeText(plan.point.time)}`,
    command: buildCommand(plan),
  };
}

export function restoreRefusalError(
  reason: string,
  alternatives: readonly RestoreAlternative[],
  cause?: unknown,
): CommandError {
  const lines = alternatives.flatMap(({ description, command }) => [
    `To take ${description}:`,
    `  ${command}`,
  ]);
  const firstLine = `${reason}. Nothing was changed.${alternatives.length > 0 ? "" : " No state can be restored."}`;
  return new CommandError([firstLine, ...lines], 1, { cause });
}

/** Turns a refusal of the judge of backups into a message with the command line for each choice. */
import { HistoryChoiceError, partsOfId, PointUnavailableError, type RestorePlan } from "@quorate/backup";
import { CommandError } from "../../terminal/command-error";
import { repeatedCommand } from "../../terminal/repeated-command";
import { timeText } from "../../terminal/time-text";
import { givenWords } from "../../terminal/word-bytes";
import { historyTable } from "./history-table";
import { withInstants } from "./time-flag";

/** A state that the user may choose, and the command that takes it. */
export interface Choice {
  readonly what: string;
  readonly command: string;
}

/** Returns the command that takes a state. */
export type CommandFor = (plan: RestorePlan) => string;

const POINT_FLAGS = [
  "--backup",
  "--to-revision",
  "--to-time",
  "--as-of",
  "--plan",
  "--history",
  "--users-from",
];

/** Returns this command with other flags. @param dropped Flags that take a value. */
export function commandWith(dropped: readonly string[], added: readonly string[]): string {
  return repeatedCommand(withInstants(givenWords()), dropped, added);
}

/** For `restore`, `recover`, and `undelete` without `--as-of`. */
export function withPointFlags({ point: { id, revision }, history }: RestorePlan): string {
  const isNamed = partsOfId(id)?.revision === revision;
  return commandWith(
    POINT_FLAGS,
    isNamed ? ["--backup", id] : ["--history", history.id, "--to-revision", `${revision}`],
  );
}

export function withAsOf({ point }: RestorePlan): string {
  return commandWith(["--as-of", "--plan"], ["--as-of", `${point.revision}`]);
}

/** @returns Other errors as they are. */
export function explainedRefusal(error: unknown, commandFor: CommandFor): unknown {
  if (error instanceof PointUnavailableError)
    return refusal(
      error.message,
      error.offers.map((plan) => choiceOf(plan, commandFor)),
      error,
    );
  if (!(error instanceof HistoryChoiceError)) return error;
  if (error.histories.length > 0) process.stderr.write(`${historyTable(error.histories)}\n`);
  const choices = error.histories.map(({ id }) => ({
    what: `the history ${id}`,
    command: commandWith(["--history"], ["--history", id]),
  }));
  return refusal(error.message, choices, error);
}

export function choiceOf(plan: RestorePlan, commandFor: CommandFor): Choice {
  return {
    what: `revision ${plan.point.revision}, written by ${timeText(plan.point.time)}`,
    command: commandFor(plan),
  };
}

export function refusal(why: string, choices: readonly Choice[], cause?: unknown): CommandError {
  const lines = choices.flatMap(({ what, command }) => [`To take ${what}:`, `  ${command}`]);
  const first = `${why}. Nothing was changed.${choices.length > 0 ? "" : " No state can be restored."}`;
  return new CommandError([first, ...lines], 1, { cause });
}

// Scripts branch on the exit codes of etcd's tools. These follow from the place in the tool where a failure shows, and have no simpler rule.
import { accessReasonOf } from "@quorate/client/internal";
import type { Command } from "commander";
import { failureBehind } from "../connection/error-advice";
import { CommandError, ToolExit, UsageError } from "../terminal/command-error";

const ABOUT_ARGUMENTS = ["commander.missingArgument", "commander.excessArguments"];
const BLAME_THE_CONNECTION = ["lease timetolive", "lease list", "lease keep-alive"];

/** @param code That of commander's error. */
export function parserExitCode(code: string): number {
  // A group of commands that is called alone prints its help.
  if (code === "commander.help") return 0;
  return ABOUT_ARGUMENTS.includes(code) ? ToolExit.BAD_ARGUMENTS : ToolExit.FAILED;
}

/** @param command The one that has failed. */
export function toolExitCode(error: Error, command: Command | undefined): number {
  // Only this command takes an invalid argument for an ordinary failure.
  if (error instanceof UsageError)
    return command?.name() === "compact" ? ToolExit.FAILED : error.toolExitCode;
  const failure = failureBehind(error);
  if (accessReasonOf(failure) === "wrong-password" && command?.name() !== "save")
    return ToolExit.BAD_CONNECTION;
  if (error instanceof CommandError && error.exitCode !== 1)
    return error.exitCode === 2 ? ToolExit.BAD_ARGUMENTS : error.exitCode;
  if (failure === "not-leader") return ToolExit.BAD_ARGUMENTS;
  const name = `${command?.parent?.name()} ${command?.name()}`;
  return BLAME_THE_CONNECTION.includes(name) ? ToolExit.BAD_CONNECTION : ToolExit.FAILED;
}

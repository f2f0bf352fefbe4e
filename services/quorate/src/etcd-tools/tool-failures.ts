// Scripts branch on the exit codes of etcdctl and etcdutl, so this file reproduces them. In etcd's tools the
// code depends on where a failure occurs, which is why the rules here have so many special cases.
import { accessReasonOf } from "@quorate/client/internal";
import type { Command } from "commander";
import { underlyingFailure } from "../connection/error-advice";
import { CommandError, ToolExit, UsageError } from "../terminal/command-error";

/** The error codes of the parser (commander) for too few or too many arguments. */
const ARGUMENT_ERROR_CODES = ["commander.missingArgument", "commander.excessArguments"];
/**
 * The commands for which etcdctl exits with the code of a connection error even after an ordinary failure.
 */
const CONNECTION_ERROR_COMMANDS = ["lease timetolive", "lease list", "lease keep-alive"];

/**
 * Returns etcdctl's exit code for an error of the command-line parser.
 *
 * @param code The code of commander's error.
 */
export function parserExitCode(code: string): number {
  // A command group such as `etcdctl member`, called without a subcommand, prints its help and succeeds.
  if (code === "commander.help") return 0;
  return ARGUMENT_ERROR_CODES.includes(code) ? ToolExit.BAD_ARGUMENTS : ToolExit.FAILED;
}

/**
 * Returns etcdctl's exit code for an error.
 *
 * @param command The command that has failed.
 */
export function toolExitCode(error: Error, command: Command | undefined): number {
  // etcdctl's `compact` exits with the general failure code after an invalid argument. No other command does
  // that.
  if (error instanceof UsageError)
    return command?.name() === "compact" ? ToolExit.FAILED : error.toolExitCode;
  const failure = underlyingFailure(error);
  if (accessReasonOf(failure) === "wrong-password" && command?.name() !== "save")
    return ToolExit.BAD_CONNECTION;
  if (error instanceof CommandError && error.exitCode !== 1)
    return error.exitCode === 2 ? ToolExit.BAD_ARGUMENTS : error.exitCode;
  if (failure === "not-leader") return ToolExit.BAD_ARGUMENTS;
  const fullCommandName = `${command?.parent?.name()} ${command?.name()}`;
  return CONNECTION_ERROR_COMMANDS.includes(fullCommandName) ? ToolExit.BAD_CONNECTION : ToolExit.FAILED;
}

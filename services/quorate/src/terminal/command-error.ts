import { hideQuotedCredentials, printable } from "@quorate/base";

/** A command failed. The message is one line for the user: what failed, why, and what to do. */
export class CommandError extends Error {
  override readonly name = "CommandError";

  constructor(
    /**
     * The message, as one line or several. The lines may quote untrusted text, so control characters are
     * escaped.
     */
    message: string | readonly string[],
    /**
     * The process's exit code. 1: the command failed. 2: a flag or an argument has an invalid value. 5: a
     * snapshot or a watch of `etcdctl` was interrupted.
     */
    readonly exitCode: 1 | 2 | 5 = 1,
    options?: ErrorOptions,
  ) {
    super([message].flat().map(printable).join("\n"), options);
  }
}

/**
 * A `CommandError` whose message is an error that the cluster has returned. When the error is printed, advice
 * on that cluster error follows the message.
 */
export class RelayedError extends CommandError {}

/** The exit codes of etcdctl and etcdutl. */
export const ToolExit = {
  FAILED: 1,
  BAD_CONNECTION: 2,
  INVALID_INPUT: 3,
  UNSUPPORTED: 4,
  INTERRUPTED: 5,
  BAD_ARGUMENTS: 128,
} as const;

/**
 * The error for an invalid flag or argument. `quorate` always exits with 2 after it. etcd's tools use several
 * exit codes, and `toolExitCode` says which applies.
 */
export class UsageError extends CommandError {
  constructor(
    message: string | readonly string[],
    readonly toolExitCode: number,
  ) {
    super([message].flat().map(hideQuotedCredentials), 2);
  }
}

export function usageError(
  message: string | readonly string[],
  toolExitCode: number = ToolExit.BAD_ARGUMENTS,
): CommandError {
  return new UsageError(message, toolExitCode);
}

import { hideQuotedCredentials, printable } from "@quorate/base";

/** A command failed. The message is one line for the user: what failed, why, and what to do. */
export class CommandError extends Error {
  override readonly name = "CommandError";

  constructor(
    /** One line, or several. They may quote untrusted text, so control characters are escaped. */
    message: string | readonly string[],
    /**
     * 1: the command failed. 2: a flag or an argument has an invalid value. 5: a snapshot or a watch of
     * `etcdctl` broke off.
     */
    readonly exitCode: 1 | 2 | 5 = 1,
    options?: ErrorOptions,
  ) {
    super([message].flat().map(printable).join("\n"), options);
  }
}

/**
 * A `CommandError` whose message comes from the cluster, so the advice for that cluster error is printed too.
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
 * An invalid flag or argument. `quorate` always exits with 2 for it, but etcd's tools have several exit
 * codes.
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

import { printable } from "@quorate/base";

/** A command failed. The message is one line for the user: what failed, why, and what to do. */
export class CommandError extends Error {
  override readonly name = "CommandError";

  constructor(
    /** One line, or several. They may quote what others chose. */
    message: string | readonly string[],
    /** 1: the command failed. 2: a flag or an argument has an invalid value. 5: `etcdctl snapshot save` failed. */
    readonly exitCode: 1 | 2 | 5 = 1,
    options?: ErrorOptions,
  ) {
    super([message].flat().map(printable).join("\n"), options);
  }
}

/** The message is the cluster's own, so the user gets the advice on it, too. */
export class RelayedError extends CommandError {}

/** Makes the error for an invalid flag or argument. */
export function usageError(message: string | readonly string[]): CommandError {
  return new CommandError(message, 2);
}

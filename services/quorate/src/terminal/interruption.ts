import { constants } from "node:os";
import { QuorateError } from "@quorate/client";

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/**
 * Runs `action`, and aborts it when the process gets a signal to stop. The process exits only after `action`
 * has finished, so that a lock can be released.
 *
 * @returns The result of `action`; after an abort, 128 plus the number of the signal, as in a shell.
 */
export async function interruptible(action: (signal: AbortSignal) => Promise<number>): Promise<number> {
  const abort = new AbortController();
  let exitCode = 0;
  const interrupt = (name: NodeJS.Signals): void => {
    exitCode = signalExitCode(name);
    abort.abort();
  };
  for (const name of SIGNALS) process.on(name, interrupt);
  try {
    return await action(abort.signal);
  } catch (error) {
    const isCancelled = error instanceof QuorateError && error.code === "CANCELLED";
    if (abort.signal.aborted && isCancelled) return exitCode;
    throw error;
  } finally {
    for (const name of SIGNALS) process.off(name, interrupt);
  }
}

/** Returns the exit code by which a shell reports that a signal ended a process. */
export function signalExitCode(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

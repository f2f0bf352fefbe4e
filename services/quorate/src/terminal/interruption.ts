import { constants } from "node:os";
import { QuorateError } from "@quorate/client";

const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/**
 * Runs `action`, and aborts it when the process gets a signal to stop. The process exits only after `action`
 * has finished, so that a lock can be released.
 *
 * @returns The result of `action`; after an abort, 128 plus the number of the signal, as in a shell.
 */
export async function interruptible(action: (signal: AbortSignal) => Promise<number>): Promise<number> {
  const abortController = new AbortController();
  let exitCodeAfterSignal = 0;
  const interrupt = (signalName: NodeJS.Signals): void => {
    exitCodeAfterSignal = signalExitCode(signalName);
    abortController.abort();
  };
  for (const name of STOP_SIGNALS) process.on(name, interrupt);
  try {
    return await action(abortController.signal);
  } catch (error) {
    const isCancelled = error instanceof QuorateError && error.code === "CANCELLED";
    if (abortController.signal.aborted && isCancelled) return exitCodeAfterSignal;
    throw error;
  } finally {
    for (const name of STOP_SIGNALS) process.off(name, interrupt);
  }
}

/** Returns the exit code by which a shell reports that a signal ended a process. */
export function signalExitCode(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

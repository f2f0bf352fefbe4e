import type { Clock } from "@quorate/base";
import { cancelledError, QuorateError } from "../errors";

/**
 * A signal that aborts when the first of several signals does, with the same reason. Unlike a signal from
 * `AbortSignal.any`, it can't be disconnected early by garbage collection. Disposing of it removes its
 * listeners.
 */
export class CombinedSignal implements Disposable {
  readonly #controller = new AbortController();
  readonly #onSourceAborted = ({ target }: Event): void =>
    this.#controller.abort((target as AbortSignal).reason);

  constructor(private readonly signals: readonly AbortSignal[]) {
    const abortedSignal = signals.find((signal) => signal.aborted);
    if (abortedSignal !== undefined) this.#controller.abort(abortedSignal.reason);
    else
      for (const signal of signals) signal.addEventListener("abort", this.#onSourceAborted, { once: true });
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  [Symbol.dispose](): void {
    for (const signal of this.signals) signal.removeEventListener("abort", this.#onSourceAborted);
  }
}

/**
 * Waits for `promise`, or rejects when the signal is aborted. The work behind the promise is not cancelled.
 */
export function untilAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(cancelledError(signal));
    signal.addEventListener("abort", abort, { once: true });
    if (signal.aborted) abort();
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

export interface DeadlineOptions {
  /** The time limit for all of the work, in milliseconds. Default: no deadline. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Runs `work`, which may consist of several calls, under one deadline. The signal that `work` gets is aborted
 * at the deadline, or when the caller's signal is aborted.
 *
 * @throws {QuorateError} DEADLINE_EXCEEDED in place of CANCELLED if the deadline was the reason.
 */
export async function withDeadline<T>(
  { timeoutMs, signal }: DeadlineOptions,
  { clock }: { readonly clock: Clock },
  work: (signal: AbortSignal | undefined) => Promise<T>,
): Promise<T> {
  if (timeoutMs === undefined) return work(signal);
  const deadlineController = new AbortController();
  using combinedSignal = new CombinedSignal(
    signal === undefined ? [deadlineController.signal] : [signal, deadlineController.signal],
  );
  const message = "context deadline exceeded";
  const timer = clock.setTimer(timeoutMs, () => {
    deadlineController.abort(new QuorateError("DEADLINE_EXCEEDED", message, "definite"));
  });
  try {
    return await work(combinedSignal.signal);
  } catch (error) {
    const hasTimedOut =
      combinedSignal.signal.reason === deadlineController.signal.reason && deadlineController.signal.aborted;
    if (!hasTimedOut || !(error instanceof QuorateError && error.code === "CANCELLED")) throw error;
    throw new QuorateError("DEADLINE_EXCEEDED", message, error.outcome, { cause: error });
  } finally {
    timer.cancel();
  }
}

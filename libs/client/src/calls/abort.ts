import type { Clock } from "@quorate/base";
import { cancelledError, QuorateError } from "../errors";

/**
 * A signal that aborts when the first of several signals does, with the same reason. Unlike with
 * `AbortSignal.any`, garbage collection can't disconnect it early. Disposing of it removes its listeners.
 */
export class CombinedSignal implements Disposable {
  readonly #controller = new AbortController();
  readonly #abort = ({ target }: Event): void => this.#controller.abort((target as AbortSignal).reason);

  constructor(private readonly signals: readonly AbortSignal[]) {
    const aborted = signals.find((signal) => signal.aborted);
    if (aborted !== undefined) this.#controller.abort(aborted.reason);
    else for (const signal of signals) signal.addEventListener("abort", this.#abort, { once: true });
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  [Symbol.dispose](): void {
    for (const signal of this.signals) signal.removeEventListener("abort", this.#abort);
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
  /** Default: no deadline. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Gives `work`, which consists of several calls, one deadline: its signal is aborted then, or together with
 * the caller's.
 *
 * @throws {QuorateError} DEADLINE_EXCEEDED in place of CANCELLED if the deadline was the reason.
 */
export async function withDeadline<T>(
  { timeoutMs, signal }: DeadlineOptions,
  { clock }: { readonly clock: Clock },
  work: (signal: AbortSignal | undefined) => Promise<T>,
): Promise<T> {
  if (timeoutMs === undefined) return work(signal);
  const deadline = new AbortController();
  using combined = new CombinedSignal(signal === undefined ? [deadline.signal] : [signal, deadline.signal]);
  const message = "context deadline exceeded";
  const timer = clock.setTimer(timeoutMs, () => {
    deadline.abort(new QuorateError("DEADLINE_EXCEEDED", message, "definite"));
  });
  try {
    return await work(combined.signal);
  } catch (error) {
    const hasTimedOut = combined.signal.reason === deadline.signal.reason && deadline.signal.aborted;
    if (!hasTimedOut || !(error instanceof QuorateError && error.code === "CANCELLED")) throw error;
    throw new QuorateError("DEADLINE_EXCEEDED", message, error.outcome, { cause: error });
  } finally {
    timer.cancel();
  }
}

import type { Clock } from "@quorate/base";
import { cancelled, QuorateError } from "../errors";

/**
 * A signal that is aborted with the first of several, and for the same reason. Unlike `AbortSignal.any`, it never ends
 * early by garbage collection. Disposing of it removes its listeners.
 */
export class FirstAbort implements Disposable {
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

/** Waits for `promise`, but no longer than until the signal is aborted. Whatever the promise stands for goes on. */
export function untilAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(cancelled(signal));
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
 * Gives `work`, which consists of several calls, one deadline: its signal is aborted then, or together with the caller's.
 *
 * @throws {QuorateError} DEADLINE_EXCEEDED in place of CANCELLED if the deadline was the reason.
 */
export async function withDeadline<T>(
  { timeoutMs, signal }: DeadlineOptions,
  { clock }: { readonly clock: Clock },
  work: (signal: AbortSignal | undefined) => Promise<T>,
): Promise<T> {
  if (timeoutMs === undefined) return work(signal);
  const late = new AbortController();
  using either = new FirstAbort(signal === undefined ? [late.signal] : [signal, late.signal]);
  const message = "context deadline exceeded";
  const timer = clock.setTimer(timeoutMs, () => {
    late.abort(new QuorateError("DEADLINE_EXCEEDED", message, "definite"));
  });
  try {
    return await work(either.signal);
  } catch (error) {
    const isLate = either.signal.reason === late.signal.reason && late.signal.aborted;
    if (!isLate || !(error instanceof QuorateError && error.code === "CANCELLED")) throw error;
    throw new QuorateError("DEADLINE_EXCEEDED", message, error.outcome, { cause: error });
  } finally {
    timer.cancel();
  }
}

import type { Clock } from "@quorate/base";
import { QuorateError } from "../errors";
import { FirstAbort } from "./first-abort";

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

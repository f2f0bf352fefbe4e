import type { Clock } from "@quorate/base";
import { QuorateError, type QuorateErrorCode } from "../errors";
import { OutageWarning } from "../calls/outage-warning";
import { retryDelayMs } from "../policy/retries";
import { delay } from "../calls/retry-with-backoff";

export interface ListRetryOptions {
  /** The page size of the first attempt. It is halved after a timeout. */
  readonly pageKeys: number;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * The page size is halved after each timeout, but not below this number of keys. Smaller pages help because a
 * page of large values may take longer than the timeout, or exceed the size of one message.
 */
const PAGE_KEYS_MIN = 16;

/** The error codes after which the read is not retried, because a retry would fail in the same way. */
const NON_RETRYABLE_CODES: ReadonlySet<QuorateErrorCode> = new Set<QuorateErrorCode>([
  "CANCELLED",
  "INVALID_ARGUMENT",
  "PERMISSION_DENIED",
  "UNAUTHENTICATED",
  "UNIMPLEMENTED",
]);

/**
 * Repeats `list` with growing delays until it succeeds. The retries continue through a long outage, and after
 * a compaction between two pages.
 *
 * @throws The error of `list` if it is not retryable. CANCELLED if the signal is aborted.
 */
export async function listWithRetries(
  list: (pageKeys: number) => Promise<void>,
  { clock, signal, ...options }: ListRetryOptions,
): Promise<void> {
  let { pageKeys } = options;
  const outageWarning = new OutageWarning("An informer", clock);
  for (let attemptNumber = 1; ; attemptNumber += 1) {
    try {
      return await list(pageKeys);
    } catch (error) {
      if (!(error instanceof QuorateError) || NON_RETRYABLE_CODES.has(error.code)) throw error;
      outageWarning.failed(error);
      const hasTimedOut = error.code === "DEADLINE_EXCEEDED";
      if (hasTimedOut && pageKeys > PAGE_KEYS_MIN) pageKeys = Math.max(PAGE_KEYS_MIN, pageKeys >> 1);
      await delay(clock, retryDelayMs(attemptNumber), signal);
    }
  }
}

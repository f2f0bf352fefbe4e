import type { Clock } from "@quorate/base";
import type { RequestResult } from "./transport";

/**
 * The time in which a whole window of parts should pass the link. Parts in flight delay all other messages on
 * it.
 */
const WINDOW_MS = 500;
/** The longest timeout for a part. A sender forgets a transfer for which it gets no request for this long. */
const TIMEOUT_MS_MAX = 30_000;

export interface TransferWindowOptions {
  /** The most parts in flight at once. */
  readonly windowMax: number;
  /** After this time, a part counts as lost on a fast link. */
  readonly timeoutMsMin: number;
}

/**
 * Adapts the window and the timeout of a transfer to the speed of its link. With a fixed window and timeout,
 * the parts would time out in the queue of a slow link, and their retries would keep that queue full for
 * ever.
 */
export class TransferWindow {
  /** How many parts may be in flight. */
  window = 1;
  /** The timeout for the next request. */
  timeoutMs: number;

  constructor(
    private readonly options: TransferWindowOptions,
    private readonly clock: Clock,
  ) {
    this.timeoutMs = options.timeoutMsMin;
  }

  /** Wraps the callback of a request that is sent now, to learn from its result. */
  timed(callback: (result: RequestResult) => void): (result: RequestResult) => void {
    const { window, timeoutMs, options, clock } = this;
    const sentAt = clock.now();
    return (result) => {
      if (result.kind === "answer" || (result.kind === "no-answer" && result.why === "timeout")) {
        const tookMs = clock.now() - sentAt;
        this.window = Math.min(options.windowMax, Math.max(1, Math.round((window * WINDOW_MS) / tookMs)));
        // A timeout may mean an outage, whose end must be noticed soon. Only a response proves that the link
        // is slow.
        const limitMs =
          result.kind === "answer" ? TIMEOUT_MS_MAX : Math.max(timeoutMs, 2 * options.timeoutMsMin);
        this.timeoutMs = Math.min(limitMs, Math.max(options.timeoutMsMin, 2 * tookMs));
      }
      callback(result);
    };
  }
}

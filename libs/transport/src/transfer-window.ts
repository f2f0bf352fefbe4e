import type { Clock } from "@quorate/base";
import type { RequestResult } from "./transport";

/**
 * The target for the time that all in-flight parts of a large transfer need to cross the network link. The
 * flow-control window is sized to meet it, because parts in flight delay all other messages on the link.
 */
const WINDOW_TRANSIT_TARGET_MS = 500;
/**
 * The maximum timeout of a request for one part. The sender forgets a transfer if it gets no request for a
 * part for this long.
 */
const PART_TIMEOUT_MS_MAX = 30_000;

export interface TransferWindowOptions {
  /** The maximum number of parts in flight at once. */
  readonly windowMax: number;
  /** The minimum timeout of a request for one part, which applies on a fast link. */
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

  /**
   * Wraps the callback of a request that is about to be sent. The wrapper measures the response time, and
   * adapts the window and the timeout to it.
   */
  timed(callback: (result: RequestResult) => void): (result: RequestResult) => void {
    const { window, timeoutMs, options, clock } = this;
    const sentAt = clock.now();
    return (result) => {
      if (result.kind === "answer" || (result.kind === "no-answer" && result.why === "timeout")) {
        const tookMs = clock.now() - sentAt;
        this.window = Math.min(
          options.windowMax,
          Math.max(1, Math.round((window * WINDOW_TRANSIT_TARGET_MS) / tookMs)),
        );
        // A request that timed out may mean an outage. The end of an outage must be noticed soon, so in this
        // case the next timeout grows only a little. Only a late response proves that the link is slow, and
        // allows a long timeout.
        const timeoutLimitMs =
          result.kind === "answer" ? PART_TIMEOUT_MS_MAX : Math.max(timeoutMs, 2 * options.timeoutMsMin);
        this.timeoutMs = Math.min(timeoutLimitMs, Math.max(options.timeoutMsMin, 2 * tookMs));
      }
      callback(result);
    };
  }
}

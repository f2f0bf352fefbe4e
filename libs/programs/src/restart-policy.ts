import { backOffMs } from "@quorate/base";

export type RestartDecision =
  { readonly kind: "restart"; readonly delayMs: number } | { readonly kind: "give-up" };

/** The time span within which exits are counted towards giving up. */
const EXIT_WINDOW_MS = 60_000;
const EXITS_PER_WINDOW_MAX = 5;
const BACK_OFF = { firstMs: 250, maxMs: 4000 };

/**
 * Decides when to restart a process that has exited unexpectedly. The delay grows exponentially, and after
 * five exits within a minute the policy gives up.
 */
export class RestartPolicy {
  #exitTimes: number[] = [];

  /**
   * Records an exit, and decides about the restart.
   *
   * @param now The monotonic time of the exit, in milliseconds.
   */
  exited(now: number): RestartDecision {
    this.#exitTimes = [...this.#exitTimes.filter((exitTime) => exitTime > now - EXIT_WINDOW_MS), now];
    if (this.#exitTimes.length >= EXITS_PER_WINDOW_MAX) return { kind: "give-up" };
    return { kind: "restart", delayMs: backOffMs(BACK_OFF, this.#exitTimes.length) };
  }

  /** Forgets earlier exits, after a start by the user. */
  reset(): void {
    this.#exitTimes = [];
  }
}

export type RestartDecision =
  { readonly kind: "restart"; readonly delayMs: number } | { readonly kind: "give-up" };

const WINDOW_MS = 60_000;
const EXITS_MAX = 5;
const DELAY_MIN_MS = 250;
const DELAY_MAX_MS = 4_000;

/** Decides when to restart a process that ended by itself. The delay grows, and after five exits within a minute it gives up. */
export class RestartPolicy {
  #exits: number[] = [];

  /** @param now Monotonic time of the exit, in milliseconds. */
  exited(now: number): RestartDecision {
    this.#exits = [...this.#exits.filter((at) => at > now - WINDOW_MS), now];
    if (this.#exits.length >= EXITS_MAX) return { kind: "give-up" };
    return { kind: "restart", delayMs: Math.min(DELAY_MAX_MS, DELAY_MIN_MS * 2 ** (this.#exits.length - 1)) };
  }

  /** Forgets earlier exits, after a start by the user. */
  reset(): void {
    this.#exits = [];
  }
}

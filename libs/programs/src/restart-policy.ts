import { backOffMs } from "@quorate/base";

export type RestartDecision =
  { readonly kind: "restart"; readonly delayMs: number } | { readonly kind: "give-up" };

const WINDOW_MS = 60_000;
const EXITS_MAX = 5;
const BACK_OFF = { firstMs: 250, maxMs: 4000 };

/** Decides when to restart a process that ended by itself. The delay grows, and after five exits within a minute it gives up. */
export class RestartPolicy {
  #exits: number[] = [];

  /** @param now Monotonic time of the exit, in milliseconds. */
  exited(now: number): RestartDecision {
    this.#exits = [...this.#exits.filter((at) => at > now - WINDOW_MS), now];
    if (this.#exits.length >= EXITS_MAX) return { kind: "give-up" };
    return { kind: "restart", delayMs: backOffMs(BACK_OFF, this.#exits.length) };
  }

  /** Forgets earlier exits, after a start by the user. */
  reset(): void {
    this.#exits = [];
  }
}

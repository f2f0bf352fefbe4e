import type { RaftEffect, TransferOutcome } from "../effect";
import type { MemberId, Term } from "../types";

interface TransferInProgress {
  readonly id: number;
  readonly to: MemberId;
  /** The term in which this member leads. */
  readonly term: Term;
  ticks: number;
}

/**
 * A leadership transfer (thesis §3.10), as the old leader sees it. It continues after the role has ended,
 * because the outcome is known only when a new leader appears. It always ends within two election timeouts.
 */
export class LeadershipTransfer {
  readonly #timeoutTicks: number;
  readonly #onEnded: (effect: RaftEffect) => void;
  #current: TransferInProgress | undefined;

  constructor(timeoutTicks: number, dependencies: { readonly onEnded: (effect: RaftEffect) => void }) {
    this.#timeoutTicks = timeoutTicks;
    this.#onEnded = dependencies.onEnded;
  }

  /** The transfer target, while a transfer is in progress. */
  get to(): MemberId | undefined {
    return this.#current?.to;
  }

  begin(id: number, to: MemberId, term: Term): void {
    this.#current = { id, to, term, ticks: 0 };
  }

  /**
   * Counts one tick.
   *
   * @param leading True if this member still leads, so that it can continue after a timeout.
   */
  tick(leading: boolean): void {
    if (this.#current === undefined) return;
    this.#current.ticks += 1;
    if (this.#current.ticks >= (leading ? 1 : 2) * this.#timeoutTicks) this.end("timed-out");
  }

  /** Ends the transfer if `leader` leads a new `term`. */
  leaderSeen(leader: MemberId, term: Term): void {
    if (this.#current === undefined || term === this.#current.term) return;
    this.end(leader === this.#current.to ? "done" : "another-leader");
  }

  end(outcome: TransferOutcome): void {
    if (this.#current === undefined) return;
    const { id } = this.#current;
    this.#current = undefined;
    this.#onEnded({ kind: "transfer-ended", id, outcome });
  }
}

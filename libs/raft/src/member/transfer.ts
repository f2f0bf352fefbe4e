import type { RaftEffect, TransferOutcome } from "../effect";
import type { MemberId, Term } from "../types";

interface TransferInProgress {
  readonly id: number;
  readonly to: MemberId;
  /** The term in which this member leads. */
  readonly term: Term;
  /** The ticks since the transfer began. */
  ticks: number;
}

/**
 * A leadership transfer (thesis §3.10), as the old leader sees it. The transfer continues after the old
 * leader has stepped down, because the outcome is known only when a new leader appears. A transfer always
 * ends within two election timeouts.
 */
export class LeadershipTransfer {
  readonly #timeoutTicks: number;
  readonly #onEnded: (effect: RaftEffect) => void;
  #currentTransfer: TransferInProgress | undefined;

  constructor(timeoutTicks: number, dependencies: { readonly onEnded: (effect: RaftEffect) => void }) {
    this.#timeoutTicks = timeoutTicks;
    this.#onEnded = dependencies.onEnded;
  }

  /** The transfer target, while a transfer is in progress. */
  get to(): MemberId | undefined {
    return this.#currentTransfer?.to;
  }

  begin(id: number, to: MemberId, term: Term): void {
    this.#currentTransfer = { id, to, term, ticks: 0 };
  }

  /**
   * Counts one tick.
   *
   * @param isStillLeader True if this member still leads, so that it can continue after a timeout.
   */
  tick(isStillLeader: boolean): void {
    if (this.#currentTransfer === undefined) return;
    this.#currentTransfer.ticks += 1;
    if (this.#currentTransfer.ticks >= (isStillLeader ? 1 : 2) * this.#timeoutTicks) this.end("timed-out");
  }

  /** Ends the transfer if `leader` leads a new `term`. */
  leaderSeen(leader: MemberId, term: Term): void {
    if (this.#currentTransfer === undefined || term === this.#currentTransfer.term) return;
    this.end(leader === this.#currentTransfer.to ? "done" : "another-leader");
  }

  end(outcome: TransferOutcome): void {
    if (this.#currentTransfer === undefined) return;
    const { id } = this.#currentTransfer;
    this.#currentTransfer = undefined;
    this.#onEnded({ kind: "transfer-ended", id, outcome });
  }
}

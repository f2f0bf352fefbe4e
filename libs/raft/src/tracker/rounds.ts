import { Deque, invariant } from "@quorate/base";

/**
 * Numbers the heartbeat rounds of one leader. A round is one heartbeat to all members, with a number and the
 * tick at which it was sent. Check-quorum goes by when a round was *sent*, because a response that was
 * delayed for a minute proves nothing about the present.
 */
export class Rounds {
  #currentRound = 0;
  /** The first round of each tick, ascending. Rounds that are too old to count are dropped. */
  readonly #firstRoundOfEachTick = new Deque<{ readonly tick: number; readonly round: number }>();
  #newestTick: number;

  /** Round 0 stands for the votes that elected the leader. */
  constructor(tick: number) {
    this.#firstRoundOfEachTick.push({ tick, round: 0 });
    this.#newestTick = tick;
  }

  get current(): number {
    return this.#currentRound;
  }

  begin(tick: number): number {
    invariant(tick >= this.#newestTick, "ticks never go back");
    this.#currentRound += 1;
    if (tick > this.#newestTick) {
      this.#firstRoundOfEachTick.push({ tick, round: this.#currentRound });
      this.#newestTick = tick;
    }
    return this.#currentRound;
  }

  /**
   * True if `round` was sent at `tick` or later. `tick` must never decrease from one call to the next,
   * because older rounds are discarded. O(1) amortised.
   */
  sentSince(round: number, tick: number): boolean {
    let oldest = this.#firstRoundOfEachTick.peek();
    while (oldest !== undefined && oldest.tick < tick) {
      this.#firstRoundOfEachTick.shift();
      oldest = this.#firstRoundOfEachTick.peek();
    }
    return oldest !== undefined && round >= oldest.round;
  }
}

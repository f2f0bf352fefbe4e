import { Deque, invariant } from "@quorate/base";

/**
 * The rounds of one leader. A round is a message to all members. It has a number and the tick at which it was
 * sent. Check-quorum counts when a round was *sent*: a response that was delayed for a minute proves nothing
 * about the present.
 */
export class Rounds {
  #current = 0;
  /** The first round of each tick, ascending. Rounds that are too old to count are dropped. */
  readonly #firstOfTick = new Deque<{ readonly tick: number; readonly round: number }>();
  #newestTick: number;

  /** Round 0 stands for the votes that elected the leader. */
  constructor(tick: number) {
    this.#firstOfTick.push({ tick, round: 0 });
    this.#newestTick = tick;
  }

  get current(): number {
    return this.#current;
  }

  begin(tick: number): number {
    invariant(tick >= this.#newestTick, "ticks never go back");
    this.#current += 1;
    if (tick > this.#newestTick) {
      this.#firstOfTick.push({ tick, round: this.#current });
      this.#newestTick = tick;
    }
    return this.#current;
  }

  /**
   * True if `round` was sent at `tick` or later. Callers must not go back to earlier ticks. O(1) amortised.
   */
  sentSince(round: number, tick: number): boolean {
    let oldest = this.#firstOfTick.peek();
    while (oldest !== undefined && oldest.tick < tick) {
      this.#firstOfTick.shift();
      oldest = this.#firstOfTick.peek();
    }
    return oldest !== undefined && round >= oldest.round;
  }
}

import { Deque, invariant } from "@quorate/base";
import type { LogIndex } from "../types";
import { CongestionWindow } from "./pace";

export interface InflightLimits {
  readonly messagesMax: number;
  readonly bytesMax: number;
  /** The initial and minimum size of the congestion window. */
  readonly pacedBytesMin: number;
}

interface SentAppend {
  /** The index of the last entry in the append. */
  readonly last: LogIndex;
  readonly bytes: number;
  /** The bytes in flight when this append was sent, including its own. */
  readonly bytesInFlight: number;
  /** The tick at which the append was sent. */
  readonly tick: number;
}

/** The unacknowledged appends to one follower, limited by a flow-control window. */
export class Inflights {
  readonly #limits: InflightLimits;
  readonly #sentAppends = new Deque<SentAppend>();
  readonly congestionWindow: CongestionWindow;
  #bytesInFlight = 0;
  #currentTick = 0;

  constructor(limits: InflightLimits) {
    this.#limits = limits;
    this.congestionWindow = new CongestionWindow(limits.pacedBytesMin);
  }

  get count(): number {
    return this.#sentAppends.size;
  }

  get full(): boolean {
    return this.#sentAppends.size >= this.#limits.messagesMax || this.#bytesInFlight >= this.#limits.bytesMax;
  }

  get isLinkSaturated(): boolean {
    return this.#bytesInFlight >= this.congestionWindow.bytes;
  }

  /** True if the oldest unacknowledged append may still be in transit, given the link's measured speed. */
  get mayStillArrive(): boolean {
    const oldest = this.#sentAppends.peek();
    return (
      oldest !== undefined &&
      this.#currentTick - oldest.tick < this.congestionWindow.timeoutTicksFor(this.#bytesInFlight)
    );
  }

  tick(): void {
    this.#currentTick += 1;
  }

  /**
   * Records a sent append.
   *
   * @param last The last index in the message.
   */
  add(last: LogIndex, bytes: number): void {
    invariant(!this.full, "nothing is sent while the window is full");
    this.#bytesInFlight += bytes;
    this.#sentAppends.push({ last, bytes, bytesInFlight: this.#bytesInFlight, tick: this.#currentTick });
  }

  /** The follower has acknowledged everything up to `match`. */
  freeUpTo(match: LogIndex): void {
    for (
      let oldest = this.#sentAppends.peek();
      oldest !== undefined && oldest.last <= match;
      oldest = this.#sentAppends.peek()
    ) {
      this.#sentAppends.shift();
      this.#bytesInFlight -= oldest.bytes;
      this.congestionWindow.recordAck(oldest.bytesInFlight, this.#currentTick - oldest.tick);
    }
  }
}

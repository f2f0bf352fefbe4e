import { Deque, invariant } from "@quorate/base";
import type { LogIndex } from "../types";
import { CongestionWindow } from "./pace";

export interface InflightLimits {
  readonly messagesMax: number;
  readonly bytesMax: number;
  readonly pacedBytesMin: number;
}

interface SentAppend {
  readonly last: LogIndex;
  readonly bytes: number;
  /** The bytes in flight when this append was sent, including its own. */
  readonly bytesInFlight: number;
  readonly tick: number;
}

/** The unanswered appends to a follower, limited by a window. */
export class Inflights {
  readonly #limits: InflightLimits;
  readonly #sent = new Deque<SentAppend>();
  readonly congestionWindow: CongestionWindow;
  #bytes = 0;
  #tick = 0;

  constructor(limits: InflightLimits) {
    this.#limits = limits;
    this.congestionWindow = new CongestionWindow(limits.pacedBytesMin);
  }

  get count(): number {
    return this.#sent.size;
  }

  get full(): boolean {
    return this.#sent.size >= this.#limits.messagesMax || this.#bytes >= this.#limits.bytesMax;
  }

  get isLinkSaturated(): boolean {
    return this.#bytes >= this.congestionWindow.bytes;
  }

  /** True if the link's speed explains why the oldest append has no response yet. */
  get mayStillArrive(): boolean {
    const oldest = this.#sent.peek();
    return (
      oldest !== undefined && this.#tick - oldest.tick < this.congestionWindow.timeoutTicksFor(this.#bytes)
    );
  }

  tick(): void {
    this.#tick += 1;
  }

  /**
   * Records a sent append.
   *
   * @param last The last index in the message.
   */
  add(last: LogIndex, bytes: number): void {
    invariant(!this.full, "nothing is sent while the window is full");
    this.#bytes += bytes;
    this.#sent.push({ last, bytes, bytesInFlight: this.#bytes, tick: this.#tick });
  }

  /** The follower has acknowledged everything up to `match`. */
  freeUpTo(match: LogIndex): void {
    for (
      let oldest = this.#sent.peek();
      oldest !== undefined && oldest.last <= match;
      oldest = this.#sent.peek()
    ) {
      this.#sent.shift();
      this.#bytes -= oldest.bytes;
      this.congestionWindow.recordAck(oldest.bytesInFlight, this.#tick - oldest.tick);
    }
  }
}

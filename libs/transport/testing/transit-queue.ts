import { Deque, type Clock, type Scheduler } from "@quorate/base";

interface InTransit {
  readonly arrivesAt: number;
  readonly deliver: () => void;
}

/**
 * An ordered queue of messages in transit, for one direction between two connections. Messages arrive in
 * order whatever their delays are, each in a scheduler task of its own.
 */
export class TransitQueue {
  readonly #inTransit = new Deque<InTransit>();
  #lastArrival = 0;
  #isScheduled = false;

  constructor(
    private readonly clock: Clock,
    private readonly scheduler: Scheduler,
  ) {}

  send(delayMs: number, deliver: () => void): void {
    this.#lastArrival = Math.max(this.#lastArrival, this.clock.now() + delayMs);
    this.#inTransit.push({ arrivesAt: this.#lastArrival, deliver });
    this.#scheduleNext();
  }

  #scheduleNext(): void {
    const first = this.#inTransit.peek();
    if (first === undefined || this.#isScheduled) return;
    this.#isScheduled = true;
    const delayMs = first.arrivesAt - this.clock.now();
    if (delayMs <= 0) this.scheduler.post(this.#arrive);
    else this.clock.setTimer(delayMs, this.#arrive);
  }

  readonly #arrive = (): void => {
    this.#isScheduled = false;
    const arrived = this.#inTransit.shift();
    this.#scheduleNext(); // first, so that an exception in a handler does not stop the queue
    arrived?.deliver();
  };
}

const POISON = 0xdd;
const MARGIN_BYTES = 16;

/**
 * Passes bytes as a client library does: as a view into a larger buffer that is overwritten afterwards. Code
 * that keeps the view, uses its whole `buffer`, or writes past its end gets wrong bytes in tests instead of
 * working by luck.
 */
export class PoisonedBuffer {
  #memory = new Uint8Array(4096).fill(POISON);

  withView(bytes: Uint8Array, use: (view: Uint8Array) => void): void {
    const needed = bytes.length + 2 * MARGIN_BYTES;
    if (needed > this.#memory.length) this.#memory = new Uint8Array(needed * 2).fill(POISON);
    const memory = this.#memory;
    memory.set(bytes, MARGIN_BYTES);
    try {
      use(memory.subarray(MARGIN_BYTES, MARGIN_BYTES + bytes.length));
    } finally {
      memory.fill(POISON, MARGIN_BYTES, MARGIN_BYTES + bytes.length);
    }
  }
}

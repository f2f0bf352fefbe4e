import { Deque, type Clock, type Scheduler } from "@quorate/base";

interface InTransit {
  readonly arrivesAt: number;
  readonly deliver: () => void;
}

/**
 * One direction between two connections. Messages arrive in order whatever their delays are, each in a turn of its
 * own.
 */
export class Lane {
  readonly #inTransit = new Deque<InTransit>();
  #lastArrival = 0;
  #waiting = false;

  constructor(private readonly dependencies: { readonly clock: Clock; readonly scheduler: Scheduler }) {}

  send(delayMs: number, deliver: () => void): void {
    this.#lastArrival = Math.max(this.#lastArrival, this.dependencies.clock.now() + delayMs);
    this.#inTransit.push({ arrivesAt: this.#lastArrival, deliver });
    this.#wait();
  }

  #wait(): void {
    const first = this.#inTransit.peek();
    if (first === undefined || this.#waiting) return;
    this.#waiting = true;
    const { clock, scheduler } = this.dependencies;
    const delayMs = first.arrivesAt - clock.now();
    if (delayMs <= 0) scheduler.post(this.#arrive);
    else clock.setTimer(delayMs, this.#arrive);
  }

  readonly #arrive = (): void => {
    this.#waiting = false;
    const arrived = this.#inTransit.shift();
    this.#wait(); // first, so that an exception in a handler does not stop the lane
    arrived?.deliver();
  };
}

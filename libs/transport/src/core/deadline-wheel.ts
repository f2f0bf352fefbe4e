import type { Clock, Timer } from "@quorate/base";

/** An entry with a deadline. The wheel owns these fields. An entry can only be in one wheel at a time. */
export abstract class WheelEntry {
  /** The deadline, in ticks of the wheel. */
  deadlineTick = 0;
  before: WheelEntry | undefined = undefined;
  after: WheelEntry | undefined = undefined;
  /** Called once at the deadline, unless the entry was removed before. */
  abstract expired(): void;
}

export interface DeadlineWheelOptions {
  /** Milliseconds. An entry expires at most one tick late. */
  readonly tickMs: number;
  /**
   * The number of slots. An entry due after more than `slots * tickMs` is visited once per turn of the wheel until
   * then.
   */
  readonly slots: number;
}

/** The head of a slot's circular list. */
class Slot extends WheelEntry {
  override before: WheelEntry = this;
  override after: WheelEntry = this;
  override expired(): void {}
}

/**
 * Handles many deadlines with one timer. At 50,000 requests a second, one timer per request would cost more than the
 * requests themselves. Here, setting or removing a deadline only changes a few pointers.
 */
export class DeadlineWheel {
  /** Created on first use, because most connections send few requests. */
  readonly #slots: (Slot | undefined)[];
  readonly #tickMs: number;
  readonly #clock: Clock;
  #size = 0;
  /** All ticks up to this one were visited. */
  #visited: number;
  #timer: Timer | undefined;
  #timerTick = Infinity;

  constructor(options: DeadlineWheelOptions, dependencies: { readonly clock: Clock }) {
    this.#slots = new Array<Slot | undefined>(options.slots).fill(undefined);
    this.#tickMs = options.tickMs;
    this.#clock = dependencies.clock;
    this.#visited = Math.floor(this.#clock.now() / this.#tickMs);
  }

  get size(): number {
    return this.#size;
  }

  add(entry: WheelEntry, timeoutMs: number): void {
    const tick = Math.ceil((this.#clock.now() + timeoutMs) / this.#tickMs);
    entry.deadlineTick = Math.max(tick, this.#visited + 1);
    const slot = (this.#slots[entry.deadlineTick % this.#slots.length] ??= new Slot());
    entry.before = slot.before;
    entry.after = slot;
    slot.before.after = entry;
    slot.before = entry;
    this.#size += 1;
    if (entry.deadlineTick < this.#timerTick) this.#arm(entry.deadlineTick);
  }

  /** Idempotent. */
  remove(entry: WheelEntry): void {
    if (entry.after === undefined || entry.before === undefined) return;
    entry.before.after = entry.after;
    entry.after.before = entry.before;
    entry.before = undefined;
    entry.after = undefined;
    this.#size -= 1;
  }

  /** Stops the timer. The remaining entries never expire. */
  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#timerTick = Infinity;
    for (const slot of this.#slots) {
      while (slot !== undefined && slot.after !== slot) this.remove(slot.after);
    }
  }

  readonly #turn = (): void => {
    this.#timer = undefined;
    this.#timerTick = Infinity;
    const now = Math.floor(this.#clock.now() / this.#tickMs);
    // After a long pause of the process, one full turn visits all entries.
    const from = Math.max(this.#visited + 1, now - this.#slots.length + 1);
    this.#visited = Math.max(now, this.#visited);
    for (let tick = from; tick <= now; tick += 1) this.#expire(this.#slotOf(tick), now);
    this.#armForNext();
  };

  #expire(slot: Slot | undefined, now: number): void {
    if (slot === undefined) return;
    for (let entry: WheelEntry = slot.after; entry !== slot;) {
      const next: WheelEntry | undefined = entry.after;
      if (entry.deadlineTick <= now) {
        this.remove(entry);
        entry.expired();
        entry = slot.after; // the callback may have removed any entry, including the next one
      } else {
        entry = next ?? slot.after;
      }
    }
  }

  /**
   * Wakes up for the earliest slot with entries. Their deadlines may be in a later turn of the wheel, but never
   * earlier.
   */
  #armForNext(): void {
    if (this.#size === 0) return;
    for (let tick = this.#visited + 1; tick <= this.#visited + this.#slots.length; tick += 1) {
      const slot = this.#slotOf(tick);
      if (slot === undefined || slot.after === slot) continue;
      if (tick < this.#timerTick) this.#arm(tick);
      return;
    }
  }

  #arm(tick: number): void {
    this.#timer?.cancel();
    this.#timerTick = tick;
    this.#timer = this.#clock.setTimer(Math.max(0, tick * this.#tickMs - this.#clock.now()), this.#turn);
  }

  #slotOf(tick: number): Slot | undefined {
    return this.#slots[tick % this.#slots.length];
  }
}

import { type Clock, type Timer, everyBeat } from "@quorate/base";

/** The cells of a pulse: ticks of the thread's timer, and its calls of the storage engine. */
const TICKS = 0;
const CALLS = 1;
const ROUND_MS = 1000;
/** A member isn't ready after this many rounds without a sign of life from a thread. */
const STALLED_ROUNDS = 5;
/** After this many, it should be restarted. One call of the engine may take seconds, such as the write of a large delete. */
const STUCK_ROUNDS = 30;

/** The signs of life of one thread, in memory that it shares with the main thread. */
export class ThreadPulse {
  readonly #cells: Int32Array;

  constructor(readonly memory = new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT)) {
    this.#cells = new Int32Array(memory);
  }

  get ticks(): number {
    return Atomics.load(this.#cells, TICKS);
  }

  get calls(): number {
    return Atomics.load(this.#cells, CALLS);
  }

  /** Runs in the watched thread. @returns The cell in which to count its calls of the engine. */
  beat(): Int32Array {
    setInterval(() => Atomics.add(this.#cells, TICKS, 1), ROUND_MS).unref();
    return this.#cells.subarray(CALLS);
  }
}

type Signs = Pick<ThreadPulse, "ticks" | "calls">;

/**
 * Finds threads that are stuck. A thread lives if its timer fires, or if it calls the engine: so a long job that goes on is no fault.
 * It counts rounds, not time, so a pause of the whole process is one round.
 */
export class ThreadWatch implements Disposable {
  readonly #threads: { name: string; pulse: Signs; last: Signs; silentRounds: number; busyRounds: number }[];
  readonly #timer: Timer;

  constructor(pulses: Readonly<Record<string, Signs>>, clock: Clock) {
    const unseen = { last: { ticks: 0, calls: 0 }, silentRounds: 0, busyRounds: 0 };
    this.#threads = Object.entries(pulses).map(([name, pulse]) => ({ name, pulse, ...unseen }));
    this.#timer = everyBeat(clock, ROUND_MS, () => this.#round());
  }

  /** Why the member isn't ready, if a thread is the reason. */
  get stalled(): string | undefined {
    return this.#silentFor(STALLED_ROUNDS);
  }

  /** Why the process should be restarted, if it should. */
  get stuck(): string | undefined {
    return this.#silentFor(STUCK_ROUNDS);
  }

  /** True while a thread is in one long job, in which it answers nothing. */
  get isBusy(): boolean {
    return this.#threads.some(({ busyRounds }) => busyRounds > 0);
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #silentFor(rounds: number): string | undefined {
    const thread = this.#threads.find(({ silentRounds }) => silentRounds >= rounds);
    return thread && `the ${thread.name} thread has made no progress for ${thread.silentRounds} s`;
  }

  #round(): void {
    for (const thread of this.#threads) {
      const { ticks, calls } = thread.pulse;
      const hasTicked = ticks !== thread.last.ticks;
      thread.busyRounds = hasTicked ? 0 : thread.busyRounds + 1;
      thread.silentRounds = hasTicked || calls !== thread.last.calls ? 0 : thread.silentRounds + 1;
      thread.last = { ticks, calls };
    }
  }
}

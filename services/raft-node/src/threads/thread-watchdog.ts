import { type Clock, type Timer, setAlignedInterval } from "@quorate/base";

/**
 * The indexes of a thread's liveness counters: the ticks of its timer, and its calls of the storage engine.
 */
const TICKS = 0;
const CALLS = 1;
const ROUND_MS = 1000;
/** A member isn't ready after this many rounds without a sign of life from a thread. */
const STALLED_ROUNDS = 5;
/**
 * After this many rounds the process should be restarted. One call of the engine may take seconds, such as
 * the write of a large delete.
 */
const STUCK_ROUNDS = 30;

/** The liveness counters of one thread, in memory that it shares with the main thread. */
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

  /**
   * Starts the ticks. It must run in the watched thread.
   *
   * @returns The counter for that thread's calls of the engine.
   */
  startTicking(): Int32Array {
    setInterval(() => Atomics.add(this.#cells, TICKS, 1), ROUND_MS).unref();
    return this.#cells.subarray(CALLS);
  }
}

type LivenessCounters = Pick<ThreadPulse, "ticks" | "calls">;

/**
 * A watchdog that finds stuck threads. A thread is alive if its timer fires, or if it calls the engine, so a
 * long job that makes progress is no fault. It counts rounds, not time, so a pause of the whole process is
 * one round.
 */
export class ThreadWatchdog implements Disposable {
  readonly #threads: {
    name: string;
    pulse: LivenessCounters;
    last: LivenessCounters;
    stalledRounds: number;
    busyRounds: number;
  }[];
  readonly #timer: Timer;

  constructor(pulses: Readonly<Record<string, LivenessCounters>>, clock: Clock) {
    const initial = { last: { ticks: 0, calls: 0 }, stalledRounds: 0, busyRounds: 0 };
    this.#threads = Object.entries(pulses).map(([name, pulse]) => ({ name, pulse, ...initial }));
    this.#timer = setAlignedInterval(clock, ROUND_MS, () => this.#round());
  }

  /** Why the member isn't ready, if a thread is the reason. */
  get stalled(): string | undefined {
    return this.#describeStall(STALLED_ROUNDS);
  }

  /** Why the process should be restarted, if it should. */
  get stuck(): string | undefined {
    return this.#describeStall(STUCK_ROUNDS);
  }

  /** True while a thread is in one long job, in which it answers nothing. */
  get isBusy(): boolean {
    return this.#threads.some(({ busyRounds }) => busyRounds > 0);
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #describeStall(rounds: number): string | undefined {
    const thread = this.#threads.find(({ stalledRounds }) => stalledRounds >= rounds);
    return thread && `the ${thread.name} thread has made no progress for ${thread.stalledRounds} s`;
  }

  #round(): void {
    for (const thread of this.#threads) {
      const { ticks, calls } = thread.pulse;
      const hasTicked = ticks !== thread.last.ticks;
      thread.busyRounds = hasTicked ? 0 : thread.busyRounds + 1;
      thread.stalledRounds = hasTicked || calls !== thread.last.calls ? 0 : thread.stalledRounds + 1;
      thread.last = { ticks, calls };
    }
  }
}

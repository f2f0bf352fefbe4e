import { type Clock, type Timer, setAlignedInterval } from "@quorate/base";

/**
 * The indexes of a thread's liveness counters: the ticks of its timer, and its calls of the storage engine.
 */
const TIMER_TICKS_SLOT = 0;
const ENGINE_CALLS_SLOT = 1;
/** How often the watchdog checks the threads. One check is called a round. */
const WATCHDOG_ROUND_MS = 1000;
/**
 * A member fails its readiness check after this many watchdog rounds without a sign of life from a thread.
 */
const STALLED_ROUNDS = 5;
/**
 * After this many watchdog rounds without a sign of life from a thread, the process should be restarted. The
 * limit is high, because one call to the storage engine, such as a large delete, may take seconds.
 */
const STUCK_ROUNDS = 30;

/** The liveness counters of one thread, in memory that it shares with the main thread. */
export class ThreadPulse {
  readonly #counters: Int32Array;

  constructor(readonly memory = new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT)) {
    this.#counters = new Int32Array(memory);
  }

  /** How often the thread's timer has fired. */
  get ticks(): number {
    return Atomics.load(this.#counters, TIMER_TICKS_SLOT);
  }

  /** How often the thread has called the storage engine. */
  get calls(): number {
    return Atomics.load(this.#counters, ENGINE_CALLS_SLOT);
  }

  /**
   * Starts the timer that increments the tick counter. Must be called in the watched thread.
   *
   * @returns The counter for that thread's calls to the storage engine.
   */
  startTicking(): Int32Array {
    setInterval(() => Atomics.add(this.#counters, TIMER_TICKS_SLOT, 1), WATCHDOG_ROUND_MS).unref();
    return this.#counters.subarray(ENGINE_CALLS_SLOT);
  }
}

type LivenessCounters = Pick<ThreadPulse, "ticks" | "calls">;

/**
 * Detects stuck worker threads. A thread is alive if its timer fires or if it calls the storage engine, so a
 * long job that makes progress is not a fault. The watchdog counts its own checks (rounds) instead of elapsed
 * time, so a pause of the whole process counts as only one round.
 */
export class ThreadWatchdog implements Disposable {
  readonly #threads: {
    name: string;
    pulse: LivenessCounters;
    /** The counter values at the previous check. */
    last: LivenessCounters;
    /** The number of consecutive checks without any sign of life. */
    stalledRounds: number;
    /** The number of consecutive checks at which the thread's timer had not fired. */
    busyRounds: number;
  }[];
  readonly #timer: Timer;

  constructor(pulses: Readonly<Record<string, LivenessCounters>>, clock: Clock) {
    const initialThreadState = { last: { ticks: 0, calls: 0 }, stalledRounds: 0, busyRounds: 0 };
    this.#threads = Object.entries(pulses).map(([name, pulse]) => ({ name, pulse, ...initialThreadState }));
    this.#timer = setAlignedInterval(clock, WATCHDOG_ROUND_MS, () => this.#checkThreads());
  }

  /**
   * Describes a thread that has stalled for long enough to make the member unready. `undefined` if there is
   * none.
   */
  get stalled(): string | undefined {
    return this.#describeStall(STALLED_ROUNDS);
  }

  /**
   * Describes a thread that has stalled for so long that the process should be restarted. `undefined` if
   * there is none.
   */
  get stuck(): string | undefined {
    return this.#describeStall(STUCK_ROUNDS);
  }

  /** True while a thread is blocked by one long job, and so handles no messages. */
  get isBusy(): boolean {
    return this.#threads.some(({ busyRounds }) => busyRounds > 0);
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #describeStall(stalledRoundsMin: number): string | undefined {
    const thread = this.#threads.find(({ stalledRounds }) => stalledRounds >= stalledRoundsMin);
    return thread && `the ${thread.name} thread has made no progress for ${thread.stalledRounds} s`;
  }

  #checkThreads(): void {
    for (const thread of this.#threads) {
      const { ticks, calls } = thread.pulse;
      const hasTicked = ticks !== thread.last.ticks;
      thread.busyRounds = hasTicked ? 0 : thread.busyRounds + 1;
      thread.stalledRounds = hasTicked || calls !== thread.last.calls ? 0 : thread.stalledRounds + 1;
      thread.last = { ticks, calls };
    }
  }
}

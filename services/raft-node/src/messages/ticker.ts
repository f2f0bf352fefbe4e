import type { Clock, Instant, Scheduler, Timer } from "@quorate/base";

/** A nudge fires the tick early once this fraction of the interval has passed. */
const NEARLY_DUE_FRACTION = 0.9;
/**
 * How many intervals the timer waits after a nudge. The extra half interval makes up for the tick that came
 * early with that nudge. It is also when a follower checks whether a heartbeat is late, so both share one
 * wake-up.
 */
const NUDGED_INTERVALS = 1.5;

/**
 * Calls `tick` at regular intervals. After a pause of the process there is one tick, not one for every missed
 * interval. It comes after the messages that already wait on the sockets. Several ticks at once could start
 * an election although heartbeats have arrived.
 */
export class Ticker implements Disposable {
  #timer: Timer | undefined;
  #startedAt: Instant = 0;
  #isNudged = false;
  #stopped = false;

  constructor(
    private readonly options: { readonly intervalMs: number },
    private readonly dependencies: {
      readonly clock: Clock;
      readonly scheduler: Scheduler;
      readonly tick: () => void;
    },
  ) {}

  start(): void {
    const { clock } = this.dependencies;
    const { intervalMs } = this.options;
    this.#startedAt = clock.now();
    this.#timer = clock.setTimer(intervalMs * (this.#isNudged ? NUDGED_INTERVALS : 1), () => this.#post());
    this.#isNudged = false;
  }

  /**
   * Called while this process is awake for another reason. A tick that is nearly due comes now, and needs no
   * wake-up of its own. Regular calls take over from the timer, which then waits a little longer for the next
   * one.
   */
  nudge(): void {
    this.#isNudged = true;
    const elapsedMs = this.dependencies.clock.now() - this.#startedAt;
    if (this.#timer !== undefined && elapsedMs >= NEARLY_DUE_FRACTION * this.options.intervalMs) this.#post();
  }

  #post(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.dependencies.scheduler.post(() => {
      if (this.#stopped) return;
      this.dependencies.tick();
      this.start();
    });
  }

  [Symbol.dispose](): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }
}

import type { Clock, Instant, Scheduler, Timer } from "@quorate/base";

/** A call of `nudge` fires the next tick early if this fraction of the tick interval has passed. */
const NEARLY_DUE_FRACTION = 0.9;
/**
 * How many tick intervals the timer waits after `nudge` was called. The extra half interval makes up for the
 * tick that `nudge` fired early. A follower also checks for a late heartbeat after 1.5 intervals, so both
 * timers share one wake-up.
 */
const INTERVALS_AFTER_NUDGE = 1.5;

/**
 * Calls `tick` at regular intervals. After a pause of the process there is a single tick, not one for every
 * missed interval. That tick runs after the messages that already wait on the sockets. Several ticks at once
 * could start an election although heartbeats have arrived.
 */
export class Ticker implements Disposable {
  #timer: Timer | undefined;
  #intervalStartedAt: Instant = 0;
  #isNudged = false;
  #isStopped = false;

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
    this.#intervalStartedAt = clock.now();
    this.#timer = clock.setTimer(intervalMs * (this.#isNudged ? INTERVALS_AFTER_NUDGE : 1), () =>
      this.#postTick(),
    );
    this.#isNudged = false;
  }

  /**
   * Fires the next tick now if it is nearly due. Call this while the process is awake for another reason, so
   * that the tick needs no wake-up of its own. Regular calls replace the timer, which then waits a little
   * longer for the next call.
   */
  nudge(): void {
    this.#isNudged = true;
    const elapsedMs = this.dependencies.clock.now() - this.#intervalStartedAt;
    if (this.#timer !== undefined && elapsedMs >= NEARLY_DUE_FRACTION * this.options.intervalMs)
      this.#postTick();
  }

  #postTick(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.dependencies.scheduler.post(() => {
      if (this.#isStopped) return;
      this.dependencies.tick();
      this.start();
    });
  }

  [Symbol.dispose](): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }
}

import type { Clock, Instant, Scheduler, Timer } from "@quorate/base";

/**
 * `Ticker.nudge` lets a tick run early, while the process is awake anyway. It does so only if this fraction
 * of the tick interval has passed.
 */
const NEARLY_DUE_FRACTION = 0.9;
/**
 * How many tick intervals the timer waits after a call of `nudge`, which can run a tick early. The extra half
 * interval makes up for that early tick. A follower also checks for a late heartbeat after 1.5 intervals, so
 * both timers share one wake-up.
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
  #wasNudgedInInterval = false;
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
    this.#timer = clock.setTimer(intervalMs * (this.#wasNudgedInInterval ? INTERVALS_AFTER_NUDGE : 1), () =>
      this.#postTick(),
    );
    this.#wasNudgedInInterval = false;
  }

  /**
   * Fires the next tick now if it is nearly due. Call this while the process is awake for another reason, so
   * that the tick needs no wake-up of its own. After a call, the timer waits longer than one interval. So if
   * the calls are regular, they trigger all ticks and the timer never fires.
   */
  nudge(): void {
    this.#wasNudgedInInterval = true;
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

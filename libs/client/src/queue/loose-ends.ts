import { setMaxListeners } from "node:events";
import type { Clock } from "@quorate/base";

interface LooseEndsDependencies {
  readonly clock: Clock;
  readonly opened: (opened: AsyncDisposable) => void;
  readonly ended: (ended: AsyncDisposable) => void;
}

/** How long `close` waits for a cluster that doesn't answer. */
const CLOSE_MS = 2000;

/**
 * The takes and endings of one queue object that are under way, also those whose callers have left. If the process ended now, their jobs
 * would lose an attempt. So `work` and `close` wait for them.
 */
export class LooseEnds implements AsyncDisposable {
  readonly #pending = new Set<Promise<unknown>>();
  readonly #closed = new AbortController();

  constructor(private readonly dependencies: LooseEndsDependencies) {
    setMaxListeners(0, this.closed); // each ending listens
  }

  /** Aborted when the client is closed, and has stopped waiting. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  add<T>(start: () => Promise<T>): Promise<T> {
    this.dependencies.opened(this);
    const step = start();
    const settled: Promise<unknown> = Promise.allSettled([step]).then(() => {
      this.#pending.delete(settled);
      if (this.#pending.size === 0) this.dependencies.ended(this);
    });
    this.#pending.add(settled);
    return step;
  }

  /** Waits for the present steps, but at most `withinMs`. */
  async settled(withinMs: number): Promise<void> {
    if (this.#pending.size === 0 || this.closed.aborted) return;
    const late = Promise.withResolvers<void>();
    const timer = this.dependencies.clock.setTimer(withinMs, late.resolve);
    // A take whose job nobody wants is followed by an ending.
    const twice = Promise.all(this.#pending).then(() => Promise.all(this.#pending));
    await Promise.race([twice, late.promise]);
    timer.cancel();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.settled(CLOSE_MS);
    this.#closed.abort();
    this.dependencies.ended(this);
  }
}

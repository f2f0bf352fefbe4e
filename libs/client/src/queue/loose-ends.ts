import { setMaxListeners } from "node:events";
import type { Clock } from "@quorate/base";

interface LooseEndsDependencies {
  readonly clock: Clock;
  readonly opened: (opened: AsyncDisposable) => void;
  readonly ended: (ended: AsyncDisposable) => void;
}

/** How long `close` waits for a cluster that doesn't answer. */
const CLOSE_TIMEOUT_MS = 2000;

/**
 * Tracks the in-flight operations of one queue object that take a job or end a take, including those whose
 * callers no longer wait. If the process exited now, their jobs would lose an attempt. So `work` and `close`
 * wait for them.
 */
export class LooseEnds implements AsyncDisposable {
  readonly #pending = new Set<Promise<unknown>>();
  readonly #closed = new AbortController();

  constructor(private readonly dependencies: LooseEndsDependencies) {
    setMaxListeners(0, this.closed); // each pending operation adds a listener
  }

  /** Aborted when the client is closed, and has stopped waiting. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  add<T>(start: () => Promise<T>): Promise<T> {
    this.dependencies.opened(this);
    const operation = start();
    const settled: Promise<unknown> = Promise.allSettled([operation]).then(() => {
      this.#pending.delete(settled);
      if (this.#pending.size === 0) this.dependencies.ended(this);
    });
    this.#pending.add(settled);
    return operation;
  }

  /** Waits for the current operations, but at most `withinMs`. */
  async settled(withinMs: number): Promise<void> {
    if (this.#pending.size === 0 || this.closed.aborted) return;
    const timeout = Promise.withResolvers<void>();
    const timer = this.dependencies.clock.setTimer(withinMs, timeout.resolve);
    // Wait twice: a take whose job nobody wants any more is followed by an operation that releases it.
    const allSettled = Promise.all(this.#pending).then(() => Promise.all(this.#pending));
    await Promise.race([allSettled, timeout.promise]);
    timer.cancel();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.settled(CLOSE_TIMEOUT_MS);
    this.#closed.abort();
    this.dependencies.ended(this);
  }
}

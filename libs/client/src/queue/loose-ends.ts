import { setMaxListeners } from "node:events";
import type { Clock } from "@quorate/base";

interface PendingJobOperationsDependencies {
  readonly clock: Clock;
  /** Registers a resource that must be disposed of when the client is closed. */
  readonly opened: (resource: AsyncDisposable) => void;
  /** Unregisters such a resource. */
  readonly ended: (resource: AsyncDisposable) => void;
}

/** How long `close` waits for a cluster that doesn't answer. */
const CLOSE_TIMEOUT_MS = 2000;

/**
 * Tracks the in-flight operations that take or give back jobs for one `Queue` object, including operations
 * whose callers no longer wait. If the process exited during such an operation, its job would lose an
 * attempt. So `work` and `close` wait for these operations.
 */
export class LooseEnds implements AsyncDisposable {
  readonly #pendingOperations = new Set<Promise<unknown>>();
  readonly #closeController = new AbortController();

  constructor(private readonly dependencies: PendingJobOperationsDependencies) {
    setMaxListeners(0, this.closed); // each pending operation adds a listener
  }

  /**
   * A signal that is aborted when the client has been closed and no longer waits for the pending operations.
   */
  get closed(): AbortSignal {
    return this.#closeController.signal;
  }

  add<T>(start: () => Promise<T>): Promise<T> {
    this.dependencies.opened(this);
    const operation = start();
    const settledOperation: Promise<unknown> = Promise.allSettled([operation]).then(() => {
      this.#pendingOperations.delete(settledOperation);
      if (this.#pendingOperations.size === 0) this.dependencies.ended(this);
    });
    this.#pendingOperations.add(settledOperation);
    return operation;
  }

  /** Waits for the current operations, but at most `withinMs`. */
  async settled(withinMs: number): Promise<void> {
    if (this.#pendingOperations.size === 0 || this.closed.aborted) return;
    const timeout = Promise.withResolvers<void>();
    const timer = this.dependencies.clock.setTimer(withinMs, timeout.resolve);
    // Wait twice: if a job is taken after its caller has stopped waiting, a second operation follows that
    // releases the job.
    const allSettled = Promise.all(this.#pendingOperations).then(() => Promise.all(this.#pendingOperations));
    await Promise.race([allSettled, timeout.promise]);
    timer.cancel();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.settled(CLOSE_TIMEOUT_MS);
    this.#closeController.abort();
    this.dependencies.ended(this);
  }
}

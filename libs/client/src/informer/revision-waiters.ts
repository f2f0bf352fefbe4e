interface Waiter {
  readonly revision: number;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Promises that resolve when a revision is reached. */
export class RevisionWaiters {
  readonly #waiters = new Set<Waiter>();

  get size(): number {
    return this.#waiters.size;
  }

  /**
   * Resolves when `revision` is reached. Rejects with the signal's reason, or with the error passed to
   * `rejectAll`.
   */
  wait(revision: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const cleanUpAndSettle = (settle: () => void): void => {
        this.#waiters.delete(waiter);
        signal?.removeEventListener("abort", abort);
        settle();
      };
      const waiter: Waiter = {
        revision,
        resolve: () => cleanUpAndSettle(resolve),
        reject: (error) => cleanUpAndSettle(() => reject(error as Error)),
      };
      const abort = (): void => waiter.reject(signal?.reason);
      this.#waiters.add(waiter);
      signal?.addEventListener("abort", abort, { once: true });
      if (signal?.aborted === true) abort();
    });
  }

  resolveUpTo(revision: number): void {
    for (const waiter of [...this.#waiters]) if (waiter.revision <= revision) waiter.resolve();
  }

  rejectAll(error: unknown): void {
    for (const waiter of [...this.#waiters]) waiter.reject(error);
  }
}

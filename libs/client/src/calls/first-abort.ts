/**
 * A signal that is aborted with the first of several, and for the same reason. Unlike `AbortSignal.any`, it exists in every
 * Node 20, and never ends early by garbage collection. Disposing of it removes its listeners.
 */
export class FirstAbort implements Disposable {
  readonly #controller = new AbortController();
  readonly #removed = new AbortController();

  constructor(signals: readonly AbortSignal[]) {
    for (const signal of signals) {
      const abort = (): void => this.#controller.abort(signal.reason);
      if (signal.aborted) {
        abort();
        return;
      }
      signal.addEventListener("abort", abort, { once: true, signal: this.#removed.signal });
    }
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  [Symbol.dispose](): void {
    this.#removed.abort();
  }
}

import type { Clock } from "@quorate/base";
import { delay } from "../calls/retry-with-backoff";

/** A watch that was created without a start revision, and hasn't yet learned at which revision it starts. */
export interface StartingWatch {
  /** Resolves when the watch has started or ended. */
  readonly settled: Promise<unknown>;
  /** Makes the watch begin after this revision. Does nothing if the watch has started meanwhile. */
  beginAfter(revision: number): void;
}

/** How long a write waits for earlier watches to start. A watch usually starts within this time. */
const START_WAIT_MS = 200;

/**
 * Guarantees that a watch sees all writes that the same client makes after creating the watch. A write
 * therefore waits until the earlier watches have started. If a watch is slow to start, the client reads the
 * store's revision and makes the watch begin there, so a slow fan-out process can't block writes.
 */
export class StartingWatches {
  readonly #watches = new Set<StartingWatch>();
  /**
   * An earlier write has taken some watches out of `#watches`, and waits for them. This promise resolves when
   * those watches have a start revision, so that later writes can wait for them too.
   */
  #earlierWatchesStarted: Promise<void> | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly readRevision: () => Promise<number>,
  ) {}

  add(watch: StartingWatch): void {
    this.#watches.add(watch);
    void watch.settled.then(() => this.#watches.delete(watch));
  }

  /**
   * Returns a promise that a write must await so that earlier watches see the write, or `undefined` if no
   * watch is starting. The promise rejects if the store's revision can't be read.
   */
  beforeWrite(): Promise<void> | undefined {
    if (this.#watches.size === 0) return this.#earlierWatchesStarted;
    const watches = [...this.#watches];
    this.#watches.clear();
    const watchesStarted: Promise<void> = Promise.all([
      this.#earlierWatchesStarted,
      this.#ensureStartRevisions(watches),
    ])
      .then(() => undefined)
      .finally(() => {
        if (this.#earlierWatchesStarted === watchesStarted) this.#earlierWatchesStarted = undefined;
      });
    return (this.#earlierWatchesStarted = watchesStarted);
  }

  async #ensureStartRevisions(watches: readonly StartingWatch[]): Promise<void> {
    const delayAborter = new AbortController();
    const allStarted = Promise.all(watches.map(({ settled }) => settled)).then(() => delayAborter.abort());
    await delay(this.clock, START_WAIT_MS, delayAborter.signal).catch(() => undefined);
    if (delayAborter.signal.aborted) return;
    try {
      const revision = await Promise.race([allStarted, this.readRevision()]);
      if (revision !== undefined) for (const watch of watches) watch.beginAfter(revision);
    } catch (error) {
      // Register the watches again, so that the next write retries to give them a start revision.
      for (const watch of watches) this.add(watch);
      throw error;
    }
  }
}

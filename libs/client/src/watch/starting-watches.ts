import type { Clock } from "@quorate/base";
import { delay } from "../calls/retry-with-backoff";

/** A watch of new events whose first revision isn't known yet. */
export interface StartingWatch {
  /** Resolves when the watch has started or ended. */
  readonly settled: Promise<unknown>;
  /** Makes the watch begin after this revision, unless it has started meanwhile. */
  beginAfter(revision: number): void;
}

/** A watch usually starts within this time. */
const START_WAIT_MS = 200;

/**
 * Makes sure that a watch sees the writes which its client makes afterwards. A write waits for the watches
 * before it. If one is slow to start, the write doesn't depend on the fan-out: the client reads the revision
 * of the store, and the watch begins there.
 */
export class StartingWatches {
  readonly #watches = new Set<StartingWatch>();
  /** The wait for the watches that earlier writes have already taken from `#watches`. */
  #ready: Promise<void> | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly readRevision: () => Promise<number>,
  ) {}

  add(watch: StartingWatch): void {
    this.#watches.add(watch);
    void watch.settled.then(() => this.#watches.delete(watch));
  }

  /**
   * Returns what a write must wait for, if anything. The promise rejects if the store's revision can't be
   * read.
   */
  beforeWrite(): Promise<void> | undefined {
    if (this.#watches.size === 0) return this.#ready;
    const watches = [...this.#watches];
    this.#watches.clear();
    const ready: Promise<void> = Promise.all([this.#ready, this.#ensureStartRevisions(watches)])
      .then(() => undefined)
      .finally(() => {
        if (this.#ready === ready) this.#ready = undefined;
      });
    return (this.#ready = ready);
  }

  async #ensureStartRevisions(watches: readonly StartingWatch[]): Promise<void> {
    const timer = new AbortController();
    const started = Promise.all(watches.map(({ settled }) => settled)).then(() => timer.abort());
    await delay(this.clock, START_WAIT_MS, timer.signal).catch(() => undefined);
    if (timer.signal.aborted) return;
    try {
      const revision = await Promise.race([started, this.readRevision()]);
      if (revision !== undefined) for (const watch of watches) watch.beginAfter(revision);
    } catch (error) {
      for (const watch of watches) this.add(watch); // the next write tries again
      throw error;
    }
  }
}

import { Deque, type Clock } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { AppliedPosition } from "@quorate/state-machine";

/** History is kept this many milliseconds after its batch, or after the last read of it. A fan-out begins to read at once. */
export const KEPT_IDLE_MS = 2000;
/** A slow watcher can delay the physical compaction by this many milliseconds at most. */
export const KEPT_MS_MAX = 30_000;

interface KeptBatch {
  /** The position before the batch. */
  readonly before: Pick<AppliedPosition, "revision" | "compactRevision">;
  readonly at: number;
}

/**
 * Keeps the history from a batch on that was too large for the feed. Its watchers were up to date, so a compaction right after it must
 * not cancel them. Only the physical compaction waits: other readers see no difference.
 */
export class KeptHistory {
  /** Oldest first. */
  readonly #batches = new Deque<KeptBatch>();
  #readAt = -Infinity;

  constructor(private readonly clock: Clock) {}

  /** Rows that only a later compaction makes unreachable must stay. `undefined`: nothing is kept. */
  get compactRevision(): Revision | undefined {
    return this.#oldest()?.before.compactRevision;
  }

  keep(before: KeptBatch["before"]): void {
    this.#oldest();
    this.#batches.push({ before, at: this.clock.now() });
  }

  /** Notes a read from `revision` on. @returns The compact revision that holds for it; `undefined` if that history isn't kept. */
  read(revision: Revision): Revision | undefined {
    const before = this.#oldest()?.before;
    if (before === undefined || revision <= before.revision) return undefined;
    this.#readAt = this.clock.now();
    return before.compactRevision;
  }

  /** Called after a snapshot has replaced the state, which may lack the rows. */
  clear(): void {
    this.#batches.drain();
  }

  /** Drops the batches whose time is over. */
  #oldest(): KeptBatch | undefined {
    const now = this.clock.now();
    for (let batch = this.#batches.peek(); batch !== undefined; batch = this.#batches.peek()) {
      if (now - batch.at < KEPT_MS_MAX && now - Math.max(batch.at, this.#readAt) < KEPT_IDLE_MS) return batch;
      this.#batches.shift();
    }
    return undefined;
  }
}

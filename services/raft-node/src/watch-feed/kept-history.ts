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
  /** When a watcher last read a revision from this batch up to the next kept one. */
  readAt: number;
}

interface KeptCompaction {
  /** The compact revisions before and after it. */
  readonly before: Revision;
  readonly after: Revision;
  readonly at: number;
}

/**
 * Keeps history for watchers that were up to date, so that a compaction doesn't cancel them. Only the physical compaction waits: other
 * readers see no difference. There are two reasons:
 *
 * - A batch was too large for the feed, so its watchers read it as history.
 * - The fan-out of this process has not passed a compaction yet. It follows the leader's feed, and may have missed a part of it.
 */
export class KeptHistory {
  /** The revision from which the fan-out of this process needs the history. `undefined`: it has no watchers, or there is none. */
  neededFrom: Revision | undefined;
  /** Both oldest first. */
  readonly #batches = new Deque<KeptBatch>();
  readonly #compactions = new Deque<KeptCompaction>();

  constructor(private readonly clock: Clock) {}

  /** Rows that only a later compaction makes unreachable must stay. `undefined`: nothing is kept. */
  get compactRevision(): Revision | undefined {
    return lowerOf(this.#oldest()?.before.compactRevision, this.#oldestCompaction()?.before);
  }

  /** Called after each batch, with the compact revisions before and after it. */
  applied(before: Revision, after: Revision): void {
    if (after > before) this.#compactions.push({ before, after, at: this.clock.now() });
  }

  keep(before: KeptBatch["before"]): void {
    this.#oldest();
    this.#batches.push({ before, at: this.clock.now(), readAt: -Infinity });
  }

  /** Notes a read from `revision` on. @returns The compact revision that holds for it; `undefined` if that history isn't kept. */
  read(revision: Revision): Revision | undefined {
    const before = this.#oldest()?.before;
    const isInBatch = before !== undefined && revision > before.revision;
    this.#noteRead(revision);
    const kept = lowerOf(isInBatch ? before.compactRevision : undefined, this.#oldestCompaction()?.before);
    return kept !== undefined && revision >= kept ? kept : undefined;
  }

  /** Called after a snapshot has replaced the state, which may lack the rows. */
  clear(): void {
    this.#batches.drain();
    this.#compactions.drain();
  }

  /** A reader doesn't keep the batches that it has passed. Those ahead of it stay as long as its own, because they are dropped in order. */
  #noteRead(revision: Revision): void {
    let reached: KeptBatch | undefined;
    for (const batch of this.#batches) {
      if (revision <= batch.before.revision) break;
      reached = batch;
    }
    if (reached !== undefined) reached.readAt = this.clock.now();
  }

  /** Drops the compactions that the fan-out has passed, or whose time is over. */
  #oldestCompaction(): KeptCompaction | undefined {
    const { neededFrom = Infinity } = this;
    for (let kept = this.#compactions.peek(); kept !== undefined; kept = this.#compactions.peek()) {
      if (neededFrom < kept.after && this.clock.now() - kept.at < KEPT_MS_MAX) return kept;
      this.#compactions.shift();
    }
    return undefined;
  }

  /** Drops the batches whose time is over. */
  #oldest(): KeptBatch | undefined {
    const now = this.clock.now();
    for (let batch = this.#batches.peek(); batch !== undefined; batch = this.#batches.peek()) {
      if (now - batch.at < KEPT_MS_MAX && now - Math.max(batch.at, batch.readAt) < KEPT_IDLE_MS) return batch;
      this.#batches.shift();
    }
    return undefined;
  }
}

function lowerOf(one: Revision | undefined, other: Revision | undefined): Revision | undefined {
  return one === undefined || (other !== undefined && other < one) ? other : one;
}

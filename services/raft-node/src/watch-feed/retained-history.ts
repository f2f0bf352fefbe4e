import { Deque, type Clock } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { AppliedPosition } from "@quorate/state-machine";

/**
 * History is kept this many milliseconds after its batch, or after the last read of it. A fan-out begins to
 * read at once.
 */
export const RETAIN_IDLE_MS = 2000;
/** A slow watcher can delay the physical compaction by this many milliseconds at most. */
export const RETAIN_MS_MAX = 30_000;

interface RetainedBatch {
  /** The position before the batch. */
  readonly before: Pick<AppliedPosition, "revision" | "compactRevision">;
  readonly at: number;
  /** When a watcher last read a revision from this batch up to the next kept one. */
  readAt: number;
}

interface RetainedCompaction {
  /** The compact revisions before and after it. */
  readonly before: Revision;
  readonly after: Revision;
  readonly at: number;
}

/**
 * Keeps history for watchers that were up to date, so that a compaction doesn't cancel them. Only the
 * physical compaction waits: other readers see no difference. There are two reasons:
 *
 * - A batch was too large for the feed, so its watchers read it as history.
 * - The fan-out of this process has not passed a compaction yet. It follows the leader's feed, and may have
 *   missed a part of it.
 */
export class RetainedHistory {
  /**
   * The revision from which the fan-out of this process needs the history. `undefined`: it has no watchers,
   * or there is none.
   */
  neededFrom: Revision | undefined;
  /** The retained batches and compactions, both oldest first. */
  readonly #batches = new Deque<RetainedBatch>();
  readonly #compactions = new Deque<RetainedCompaction>();

  constructor(private readonly clock: Clock) {}

  /**
   * The revision up to which the physical compaction may delete rows. `undefined` if no history is retained.
   */
  get compactRevision(): Revision | undefined {
    return minRevision(this.#oldestBatch()?.before.compactRevision, this.#oldestCompaction()?.before);
  }

  /** Called after each batch, with the compact revisions before and after it. */
  applied(before: Revision, after: Revision): void {
    if (after > before) this.#compactions.push({ before, after, at: this.clock.now() });
  }

  retain(before: RetainedBatch["before"]): void {
    this.#oldestBatch();
    this.#batches.push({ before, at: this.clock.now(), readAt: -Infinity });
  }

  /**
   * Records a read from `revision` on.
   *
   * @returns The compact revision that applies to it, or `undefined` if that history isn't retained.
   */
  read(revision: Revision): Revision | undefined {
    const before = this.#oldestBatch()?.before;
    const isInBatch = before !== undefined && revision > before.revision;
    this.#recordRead(revision);
    const retainedFrom = minRevision(
      isInBatch ? before.compactRevision : undefined,
      this.#oldestCompaction()?.before,
    );
    return retainedFrom !== undefined && revision >= retainedFrom ? retainedFrom : undefined;
  }

  /** Called after a snapshot has replaced the state, which may lack the rows. */
  clear(): void {
    this.#batches.drain();
    this.#compactions.drain();
  }

  /**
   * Marks the batch that a reader has reached as in use. Batches that it has passed may expire. Those ahead
   * of it stay as long as its own, because they are dropped in order.
   */
  #recordRead(revision: Revision): void {
    let reached: RetainedBatch | undefined;
    for (const batch of this.#batches) {
      if (revision <= batch.before.revision) break;
      reached = batch;
    }
    if (reached !== undefined) reached.readAt = this.clock.now();
  }

  /**
   * Returns the oldest retained compaction, after dropping those that the fan-out has passed or that have
   * expired.
   */
  #oldestCompaction(): RetainedCompaction | undefined {
    const { neededFrom = Infinity } = this;
    for (
      let compaction = this.#compactions.peek();
      compaction !== undefined;
      compaction = this.#compactions.peek()
    ) {
      if (neededFrom < compaction.after && this.clock.now() - compaction.at < RETAIN_MS_MAX)
        return compaction;
      this.#compactions.shift();
    }
    return undefined;
  }

  /** Returns the oldest retained batch, after dropping those that have expired. */
  #oldestBatch(): RetainedBatch | undefined {
    const now = this.clock.now();
    for (let batch = this.#batches.peek(); batch !== undefined; batch = this.#batches.peek()) {
      if (now - batch.at < RETAIN_MS_MAX && now - Math.max(batch.at, batch.readAt) < RETAIN_IDLE_MS)
        return batch;
      this.#batches.shift();
    }
    return undefined;
  }
}

function minRevision(a: Revision | undefined, b: Revision | undefined): Revision | undefined {
  return a === undefined || (b !== undefined && b < a) ? b : a;
}

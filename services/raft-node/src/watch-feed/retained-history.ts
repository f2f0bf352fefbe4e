import { Deque, type Clock } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { AppliedPosition } from "@quorate/state-machine";

/**
 * How long a batch's history is protected from physical compaction after the batch was applied or last read,
 * in milliseconds. A short time is enough, because a fan-out begins to read at once.
 */
export const RETAIN_IDLE_MS = 2000;
/** A slow watcher can delay the physical compaction by this many milliseconds at most. */
export const RETAIN_MS_MAX = 30_000;

interface RetainedBatch {
  /** The store's revision and compact revision before the batch was applied. */
  readonly before: Pick<AppliedPosition, "revision" | "compactRevision">;
  /** When the batch was applied. */
  readonly at: number;
  /** When a watcher last read a revision between this batch and the next retained batch. */
  readAt: number;
}

interface RetainedCompaction {
  /** The store's compact revision before and after this compaction. */
  readonly before: Revision;
  readonly after: Revision;
  /** When the compaction was applied. */
  readonly at: number;
}

/**
 * Retains history for watchers that were up to date, so that a compaction doesn't cancel them. Only the
 * physical deletion is delayed: other readers see the history as compacted. History is retained in two cases:
 *
 * - A batch was too large to publish as live events, so its watchers read it from history.
 * - The watch fan-out in this process has not yet reached the compaction's revision. It follows the leader's
 * events, and may have missed some.
 */
export class RetainedHistory {
  /**
   * The revision from which the watch fan-out in this process needs the history. `undefined` if there is no
   * such fan-out, or it has no watchers.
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
    return minRevision(
      this.#pruneAndPeekBatch()?.before.compactRevision,
      this.#pruneAndPeekCompaction()?.before,
    );
  }

  /** Called after each batch, with the compact revisions before and after it. */
  applied(oldCompactRevision: Revision, newCompactRevision: Revision): void {
    if (newCompactRevision > oldCompactRevision)
      this.#compactions.push({ before: oldCompactRevision, after: newCompactRevision, at: this.clock.now() });
  }

  /**
   * Protects the history of a batch that was too large for the feed, so that its watchers can still read it.
   */
  retain(positionBeforeBatch: RetainedBatch["before"]): void {
    this.#pruneAndPeekBatch();
    this.#batches.push({ before: positionBeforeBatch, at: this.clock.now(), readAt: -Infinity });
  }

  /**
   * Records that a watcher reads the history from `revision` on.
   *
   * @returns The older compact revision that applies to this read, or `undefined` if the requested history
   *   isn't retained.
   */
  read(revision: Revision): Revision | undefined {
    const positionBeforeOldestBatch = this.#pruneAndPeekBatch()?.before;
    const isInRetainedBatch =
      positionBeforeOldestBatch !== undefined && revision > positionBeforeOldestBatch.revision;
    this.#recordRead(revision);
    const retainedFrom = minRevision(
      isInRetainedBatch ? positionBeforeOldestBatch.compactRevision : undefined,
      this.#pruneAndPeekCompaction()?.before,
    );
    return retainedFrom !== undefined && revision >= retainedFrom ? retainedFrom : undefined;
  }

  /**
   * Forgets all retained history. Called after a snapshot has replaced the state, because the new state may
   * lack those rows.
   */
  clear(): void {
    this.#batches.drain();
    this.#compactions.drain();
  }

  /**
   * Marks the batch that contains `revision` as in use. Earlier batches may then expire. Later batches stay
   * at least as long as the marked batch, because batches are dropped in order.
   */
  #recordRead(revision: Revision): void {
    let reachedBatch: RetainedBatch | undefined;
    for (const batch of this.#batches) {
      if (revision <= batch.before.revision) break;
      reachedBatch = batch;
    }
    if (reachedBatch !== undefined) reachedBatch.readAt = this.clock.now();
  }

  /**
   * Returns the oldest retained compaction, after dropping those that the fan-out has passed or that have
   * expired.
   */
  #pruneAndPeekCompaction(): RetainedCompaction | undefined {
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
  #pruneAndPeekBatch(): RetainedBatch | undefined {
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

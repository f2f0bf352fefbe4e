export interface ForwardedReadLimits {
  /** The maximum number of reads that are queued or in flight. */
  readonly pendingMax: number;
  /** How long a forwarded batch waits for the leader's response. */
  readonly timeoutTicks: number;
}

/**
 * The read-index requests of a member that isn't the leader. They are forwarded to the leader in batches, one
 * batch at a time. Reads that arrive meanwhile join the next batch, so the leader's load does not grow with
 * the number of reads.
 */
export class ForwardedReads {
  readonly #limits: ForwardedReadLimits;
  readonly #nextBatchId: () => number;
  #queuedReadIds: number[] = [];
  #batchInFlight: { readonly id: number; readonly reads: readonly number[]; ticks: number } | undefined;

  /**
   * @param nextId Numbers the forwarded batches. A number must not repeat within a term, even after a
   *   restart: a late response to the earlier batch would give a new read an old index.
   */
  constructor(limits: ForwardedReadLimits, dependencies: { readonly nextId: () => number }) {
    this.#limits = limits;
    this.#nextBatchId = dependencies.nextId;
  }

  get pendingCount(): number {
    return this.#queuedReadIds.length + (this.#batchInFlight?.reads.length ?? 0);
  }

  /**
   * Queues a read for the next batch.
   *
   * @returns False if too many reads are pending.
   */
  add(id: number): boolean {
    if (this.pendingCount >= this.#limits.pendingMax) return false;
    this.#queuedReadIds.push(id);
    return true;
  }

  /** Returns the id of a batch to forward now, if one is due. */
  beginBatch(): number | undefined {
    if (this.#batchInFlight !== undefined || this.#queuedReadIds.length === 0) return undefined;
    const id = this.#nextBatchId();
    this.#batchInFlight = { id, reads: this.#queuedReadIds, ticks: 0 };
    this.#queuedReadIds = [];
    return id;
  }

  /** Returns the reads in batch `id`, or none if that batch has already timed out or was answered. */
  completeBatch(id: number): readonly number[] {
    if (this.#batchInFlight?.id !== id) return [];
    const { reads } = this.#batchInFlight;
    this.#batchInFlight = undefined;
    return reads;
  }

  /**
   * Counts one tick.
   *
   * @returns The reads of a batch that got no response in time.
   */
  tick(): readonly number[] {
    if (this.#batchInFlight === undefined) return [];
    this.#batchInFlight.ticks += 1;
    return this.#batchInFlight.ticks < this.#limits.timeoutTicks
      ? []
      : this.completeBatch(this.#batchInFlight.id);
  }

  /** Removes and returns all pending reads, because the leader or the term changed. */
  drain(): readonly number[] {
    const reads = [...(this.#batchInFlight?.reads ?? []), ...this.#queuedReadIds];
    this.#batchInFlight = undefined;
    this.#queuedReadIds = [];
    return reads;
  }
}

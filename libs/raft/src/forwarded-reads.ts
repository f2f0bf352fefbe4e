export interface ForwardLimits {
  readonly pendingMax: number;
  readonly timeoutTicks: number;
}

/**
 * Reads on a member that isn't the leader. It forwards them to the leader in batches, one batch at a time.
 * Reads that arrive meanwhile join the next batch, so the leader's load does not grow with the number of
 * reads.
 */
export class ForwardedReads {
  readonly #limits: ForwardLimits;
  readonly #nextId: () => number;
  #waiting: number[] = [];
  #inFlight: { readonly id: number; readonly reads: readonly number[]; ticks: number } | undefined;

  /**
   * @param nextId Numbers the forwarded batches. A number must not repeat within a term, even after a
   *   restart: a late response to the earlier batch would give a new read an old index.
   */
  constructor(limits: ForwardLimits, dependencies: { readonly nextId: () => number }) {
    this.#limits = limits;
    this.#nextId = dependencies.nextId;
  }

  get pending(): number {
    return this.#waiting.length + (this.#inFlight?.reads.length ?? 0);
  }

  /** @returns False if too many reads are pending. */
  add(id: number): boolean {
    if (this.pending >= this.#limits.pendingMax) return false;
    this.#waiting.push(id);
    return true;
  }

  /** Returns the id of a batch to forward now, if one is due. */
  begin(): number | undefined {
    if (this.#inFlight !== undefined || this.#waiting.length === 0) return undefined;
    const id = this.#nextId();
    this.#inFlight = { id, reads: this.#waiting, ticks: 0 };
    this.#waiting = [];
    return id;
  }

  /** Returns the reads in batch `id`, or none if that batch has already timed out or was answered. */
  completeBatch(id: number): readonly number[] {
    if (this.#inFlight?.id !== id) return [];
    const { reads } = this.#inFlight;
    this.#inFlight = undefined;
    return reads;
  }

  /**
   * Counts one tick.
   *
   * @returns The reads of a batch that got no response in time.
   */
  tick(): readonly number[] {
    if (this.#inFlight === undefined) return [];
    this.#inFlight.ticks += 1;
    return this.#inFlight.ticks < this.#limits.timeoutTicks ? [] : this.completeBatch(this.#inFlight.id);
  }

  /** Removes and returns all pending reads, because the leader or the term changed. */
  drain(): readonly number[] {
    const reads = [...(this.#inFlight?.reads ?? []), ...this.#waiting];
    this.#inFlight = undefined;
    this.#waiting = [];
    return reads;
  }
}

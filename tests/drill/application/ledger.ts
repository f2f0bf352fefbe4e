/** An acknowledged write of a key that no other write changes. Times are those of `performance.now()`. */
export interface Receipt {
  readonly key: string;
  readonly calledAt: number;
  readonly returnedAt: number;
  /** Absent for `transact` and `queue.add`, which don't return their revision. */
  readonly revision?: number;
}

/**
 * The data loss that a recovery command has announced: the writes after `keptRevision`, in a cluster that was
 * down by the time `downAt`.
 */
export interface AnnouncedLoss {
  readonly keptRevision: number;
  readonly downAt: number;
}

/** The acknowledged writes of the application. */
export class Ledger {
  #receipts: Receipt[] = [];
  readonly #allowedLosses = new Set<Receipt>();

  add(receipt: Receipt): void {
    this.#receipts.push(receipt);
  }

  announce({ keptRevision, downAt: goneAt }: AnnouncedLoss): void {
    if (keptRevision === Infinity) return;
    const earlier = this.#receipts.filter(({ calledAt }) => calledAt < goneAt);
    // A write that returned before a kept write was called has a lower revision, so it must be kept too.
    const keptUntil = earlier.findLast(({ revision = Infinity }) => revision <= keptRevision)?.calledAt ?? 0;
    for (const receipt of earlier) {
      const { revision, returnedAt } = receipt;
      if (revision === undefined ? returnedAt >= keptUntil : revision > keptRevision)
        this.#allowedLosses.add(receipt);
    }
  }

  /**
   * Returns the writes that were acknowledged before `time`, are not stored, and whose loss no command has
   * announced.
   */
  missing(stored: { has(key: string): boolean }, time: number): Receipt[] {
    return this.#lostWrites(stored, time).filter((receipt) => !this.#allowedLosses.has(receipt));
  }

  /**
   * Forgets the lost writes and the announcements, so that the next event is judged by itself.
   *
   * @returns The number of lost writes.
   */
  settle(stored: { has(key: string): boolean }, time: number): number {
    const lost = new Set(this.#lostWrites(stored, time));
    this.#receipts = this.#receipts.filter((receipt) => !lost.has(receipt));
    this.#allowedLosses.clear();
    return lost.size;
  }

  #lostWrites(stored: { has(key: string): boolean }, time: number): Receipt[] {
    return this.#receipts.filter(({ key, returnedAt }) => returnedAt < time && !stored.has(key));
  }
}

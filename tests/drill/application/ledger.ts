/** A write that leaves a key of its own. Times are those of `performance.now()`. */
export interface Receipt {
  readonly key: string;
  readonly calledAt: number;
  readonly returnedAt: number;
  /** `transact` and `queue.add` don't tell their revision. */
  readonly revision?: number;
}

/** What a command has said that it may lose: the writes after a revision, by a cluster that was gone at a time. */
export interface AnnouncedLoss {
  readonly keptRevision: number;
  readonly goneAt: number;
}

/** The acknowledged writes of the application. */
export class Ledger {
  #receipts: Receipt[] = [];
  readonly #excused = new Set<Receipt>();

  add(receipt: Receipt): void {
    this.#receipts.push(receipt);
  }

  announce({ keptRevision, goneAt }: AnnouncedLoss): void {
    if (keptRevision === Infinity) return;
    const earlier = this.#receipts.filter(({ calledAt }) => calledAt < goneAt);
    // A write that returned before a kept write was called has a lower revision, so it must be kept too.
    const keptUntil = earlier.findLast(({ revision = Infinity }) => revision <= keptRevision)?.calledAt ?? 0;
    for (const receipt of earlier) {
      const { revision, returnedAt } = receipt;
      if (revision === undefined ? returnedAt >= keptUntil : revision > keptRevision)
        this.#excused.add(receipt);
    }
  }

  /** Returns the writes that had returned at a time, are not stored, and whose loss no command has announced. */
  missing(stored: { has(key: string): boolean }, at: number): Receipt[] {
    return this.#gone(stored, at).filter((receipt) => !this.#excused.has(receipt));
  }

  /** Forgets the lost writes and the announcements, so that the next event is judged by itself. @returns The number of lost writes. */
  settle(stored: { has(key: string): boolean }, at: number): number {
    const gone = new Set(this.#gone(stored, at));
    this.#receipts = this.#receipts.filter((receipt) => !gone.has(receipt));
    this.#excused.clear();
    return gone.size;
  }

  #gone(stored: { has(key: string): boolean }, at: number): Receipt[] {
    return this.#receipts.filter(({ key, returnedAt }) => returnedAt < at && !stored.has(key));
  }
}

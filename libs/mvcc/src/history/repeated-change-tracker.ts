import type { Event, Revision } from "../model/types";

/**
 * Tracks from which revision on no revision changes a key twice. Such revisions are *repeat-free*. Only their
 * events can be reconstructed from the rows of `latest` and `history`, because a version that ends in the
 * revision in which it began has no row. Nested transactions can create such versions.
 *
 * This information is not stored. So revisions from before the process started count as repeat-free only
 * after their events were read once.
 */
export class RepeatedChangeTracker {
  /** The revision after the last recorded one that changed a key twice. */
  #revisionAfterLastRepeat = 0;
  /**
   * From this revision on, all events were checked for keys that change twice in one revision, either when
   * they were written or when they were read.
   */
  #verifiedFromRevision: number;
  /**
   * The contiguous run of older events that readers have scanned. `from` is the revision from which no
   * scanned revision changes a key twice. `main` and `sub` are the position of the last scanned event.
   */
  #scannedRun = { from: Infinity, main: 0, sub: 0 };

  /** @param revision The store's current revision. All later events must be passed to {@link record}. */
  constructor(revision: Revision) {
    this.#verifiedFromRevision = revision + 1;
  }

  /** The revision from which on it is known that no revision changes a key twice. */
  get repeatFreeFrom(): Revision {
    return Math.max(this.#verifiedFromRevision, this.#revisionAfterLastRepeat) as Revision;
  }

  /**
   * Records a new event.
   *
   * @param kv The key-value of a put; `undefined` for a delete.
   */
  record(event: Omit<Event, "kind" | "kv">, kv: Event["kv"] | undefined): void {
    if (!isFirstChange(event, kv)) this.#revisionAfterLastRepeat = event.main + 1;
  }

  /**
   * Yields `events` unchanged, and checks them for repeated changes. They must be all events from (`from`,
   * `fromSub`) on.
   */
  *examine(
    events: Iterable<Event, void>,
    from: Revision,
    fromSub: number,
  ): Generator<Event, void, undefined> {
    if (from >= this.#verifiedFromRevision) return yield* events;
    const previousRun = this.#scannedRun;
    const continuesPreviousRun =
      from >= previousRun.from && (from - previousRun.main || fromSub - previousRun.sub) <= 0;
    const currentRun = continuesPreviousRun
      ? previousRun
      : { from: fromSub > 0 ? from + 1 : from, main: from, sub: fromSub };
    this.#scannedRun = currentRun;
    for (const event of events) {
      const { main, sub } = event;
      if (main >= this.#verifiedFromRevision)
        this.#verifiedFromRevision = Math.min(this.#verifiedFromRevision, currentRun.from);
      if ((main - currentRun.main || sub - currentRun.sub) > 0) {
        currentRun.main = main;
        currentRun.sub = sub;
      }
      if (!isFirstChange(event, event.kind === "put" ? event.kv : undefined))
        currentRun.from = Math.max(currentRun.from, main + 1);
      yield event;
    }
    this.#verifiedFromRevision = Math.min(this.#verifiedFromRevision, currentRun.from);
  }
}

/**
 * True if the event proves that it is the first change of its key in its revision. An event of an old format
 * may lack that proof, and then gives false. Suppose that one revision creates a key, deletes it and creates
 * it again. Then both puts give true, and only the delete gives false.
 */
function isFirstChange(event: Omit<Event, "kind" | "kv">, put: Event["kv"] | undefined): boolean {
  return event.supersededRevision === 0 ? put?.version === 1 : event.historyBytes !== 0;
}

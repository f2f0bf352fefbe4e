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
  #afterLastRepeat = 0;
  /** The revisions from here on were recorded, or were read and found to be repeat-free. */
  #verifiedFrom: number;
  /**
   * The earlier events that were read without a gap: the revision from which all of them were repeat-free,
   * and the position of the last one.
   */
  #scannedRun = { from: Infinity, main: 0, sub: 0 };

  /** @param revision The store's current revision. All later events must be passed to {@link record}. */
  constructor(revision: Revision) {
    this.#verifiedFrom = revision + 1;
  }

  /** The revision from which all revisions are known to be repeat-free. */
  get repeatFreeFrom(): Revision {
    return Math.max(this.#verifiedFrom, this.#afterLastRepeat) as Revision;
  }

  /**
   * Records a new event.
   *
   * @param kv The key-value of a put; `undefined` for a delete.
   */
  record(event: Omit<Event, "kind" | "kv">, kv: Event["kv"] | undefined): void {
    if (!isFirstChange(event, kv)) this.#afterLastRepeat = event.main + 1;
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
    if (from >= this.#verifiedFrom) return yield* events;
    const last = this.#scannedRun;
    const continues = from >= last.from && (from - last.main || fromSub - last.sub) <= 0;
    const run = continues ? last : { from: fromSub > 0 ? from + 1 : from, main: from, sub: fromSub };
    this.#scannedRun = run;
    for (const event of events) {
      const { main, sub } = event;
      if (main >= this.#verifiedFrom) this.#verifiedFrom = Math.min(this.#verifiedFrom, run.from);
      if ((main - run.main || sub - run.sub) > 0) {
        run.main = main;
        run.sub = sub;
      }
      if (!isFirstChange(event, event.kind === "put" ? event.kv : undefined))
        run.from = Math.max(run.from, main + 1);
      yield event;
    }
    this.#verifiedFrom = Math.min(this.#verifiedFrom, run.from);
  }
}

/**
 * True if the event proves that it is the first change of its key in its revision. An event of an old format
 * may lack that proof. If a key is created, deleted and created again, only the delete reveals the
 * repetition.
 */
function isFirstChange(event: Omit<Event, "kind" | "kv">, put: Event["kv"] | undefined): boolean {
  return event.supersededRevision === 0 ? put?.version === 1 : event.historyBytes !== 0;
}

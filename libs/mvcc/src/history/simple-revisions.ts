import type { Event, Revision } from "../model/types";

/**
 * Tells from which revision on all revisions are *simple*: they change no key twice. Only for these do the rows of `latest` and `history`
 * tell all events, because a version that ends in the revision in which it began has no row. Nested transactions can make such versions.
 *
 * Nothing of this is stored. So the revisions from before a start count as simple only after their events were read once.
 */
export class SimpleRevisions {
  /** The revision after the last recorded one that isn't simple. */
  #afterRecorded = 0;
  /** The revisions from here on were recorded, or were read and found simple. */
  #knownFrom: number;
  /** Earlier events that were read without a gap: the first revision after which all were simple, and the last event. */
  #run = { from: Infinity, main: 0, sub: 0 };

  /** @param revision That of the store. All later events must be {@link recorded}. */
  constructor(revision: Revision) {
    this.#knownFrom = revision + 1;
  }

  get from(): Revision {
    return Math.max(this.#knownFrom, this.#afterRecorded) as Revision;
  }

  /** @param kv That of a put. */
  recorded(event: Omit<Event, "kind" | "kv">, kv: Event["kv"] | undefined): void {
    if (!isFirstChange(event, kv)) this.#afterRecorded = event.main + 1;
  }

  /** Passes on `events` and learns from them. They must be all events from (`from`, `fromSub`) on. */
  *examine(
    events: Iterable<Event, void>,
    from: Revision,
    fromSub: number,
  ): Generator<Event, void, undefined> {
    if (from >= this.#knownFrom) return yield* events;
    const last = this.#run;
    const continues = from >= last.from && (from - last.main || fromSub - last.sub) <= 0;
    const run = continues ? last : { from: fromSub > 0 ? from + 1 : from, main: from, sub: fromSub };
    this.#run = run;
    for (const event of events) {
      const { main, sub } = event;
      if (main >= this.#knownFrom) this.#knownFrom = Math.min(this.#knownFrom, run.from);
      if ((main - run.main || sub - run.sub) > 0) {
        run.main = main;
        run.sub = sub;
      }
      if (!isFirstChange(event, event.kind === "put" ? event.kv : undefined))
        run.from = Math.max(run.from, main + 1);
      yield event;
    }
    this.#knownFrom = Math.min(this.#knownFrom, run.from);
  }
}

/**
 * True if the event shows that its revision has not changed its key before. An event of an old format may not show it. Of a key that is
 * created, deleted and created again, only the delete shows the contrary.
 */
function isFirstChange(event: Omit<Event, "kind" | "kv">, put: Event["kv"] | undefined): boolean {
  return event.supersededRevision === 0 ? put?.version === 1 : event.historyBytes !== 0;
}

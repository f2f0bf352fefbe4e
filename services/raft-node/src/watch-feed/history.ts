import {
  previousKeyValue,
  previousKeyValues,
  readRangeEvents,
  type Event,
  type EventStore,
  type ReadView,
  type Revision,
} from "@quorate/mvcc";
import type { ApplyResult } from "@quorate/state-machine";
import {
  encodeHistoryCompacted,
  encodeHistoryEvents,
  type EventWithPrevious,
  type HistoryHead,
  type HistoryRequest,
} from "@quorate/wire";

/** Limit for the events of one read, even if the request allows more. */
const PART_BYTES_MAX = 1024 * 1024;
/** Memory that an event takes in addition to its key and values. */
const EVENT_BYTES = 100;

/**
 * The time budget of one read or feed batch, by the cost estimates below. In practice it keeps the applier
 * busy for about 20 ms. `history.bench.ts` measures these costs.
 */
const MICROSECONDS_MAX = 12_000;
const EVENT_MICROSECONDS = 1;
const LOOKUP_MICROSECONDS = 4;
/**
 * The bytes of an event that is read but not sent take time too. Those of other events have a limit of their
 * own.
 */
const SKIPPED_BYTES_PER_MICROSECOND = 512;
/** More events never fit into one message, whatever their size. */
export const FEED_EVENTS_MAX = MICROSECONDS_MAX / EVENT_MICROSECONDS;

/**
 * Returns the events of the requested ranges from a given position on, as an encoded HistoryResponse. It
 * holds whole revisions, or a part of a revision that is larger than the limit. It may have no events
 * although more follow, because the time for reading is limited too.
 *
 * @param auth The version of the users and roles, and these themselves if the fan-out has asked for them.
 */
export function encodeHistory(
  store: EventStore & { readonly revision: Revision },
  request: HistoryRequest,
  auth: Pick<HistoryHead, "users" | "authVersion">,
): Uint8Array {
  const { view, revision, compactRevision } = store;
  const { from, withPrevious } = request;
  if (from.main < compactRevision) return encodeHistoryCompacted(revision, compactRevision);
  const head = { revision, compactRevision, fromSub: from.sub, ...auth };
  if (from.main > revision) return encodeHistoryEvents({ ...head, next: from }, []);
  const meter = new EventMeter(view, withPrevious ? compactRevision : undefined);
  const bytesMax = Math.min(request.bytesMax, PART_BYTES_MAX);
  const events: Event[] = [];
  /** The last revision to read. The remainder of a partly sent revision is returned alone. */
  const last = from.sub > 0 ? from.main : revision;
  let next = { main: (last + 1) as Revision, sub: 0 };
  let isFirst = true;
  for (const { event, isInRanges: isWanted } of readRangeEvents(
    store,
    from,
    request.ranges,
    meter.addScannedRows,
  )) {
    const { main, sub } = event;
    if (main > last) break;
    if (isWanted) meter.add(event);
    else meter.skip(event);
    // A response must make progress. So it ends before a revision only if that isn't the first, and within
    // one only after a known sub revision.
    const mayEnd = main > from.main || sub > from.sub;
    if (!isFirst && mayEnd && meter.exceeds(bytesMax)) {
      next = main > from.main ? { main, sub: 0 } : { main, sub };
      while (main > from.main && events.at(-1)?.main === main) events.pop();
      break;
    }
    isFirst = false;
    if (isWanted) events.push(event);
  }
  const feedEvents = withPrevious
    ? withPreviousValues(view, events, compactRevision)
    : withoutPreviousValues(events);
  return encodeHistoryEvents({ ...head, next, skipped: meter.skipped }, feedEvents);
}

/**
 * Whether these events, with the versions that they superseded, fit into one message without delaying the
 * applier.
 *
 * @param compactRevision `undefined`: they are sent without these versions.
 */
export function fitsFeed(
  view: ReadView,
  events: readonly Event[],
  compactRevision: Revision | undefined,
  bytesMax: number,
): boolean {
  const meter = new EventMeter(view, compactRevision);
  for (const event of events) {
    meter.add(event);
    if (meter.exceeds(bytesMax)) return false;
  }
  return true;
}

/** Returns each event with the version that it superseded, if that is still known. */
export function withPreviousValues(
  view: ReadView,
  events: readonly Event[],
  compactRevision: Revision,
  supersededRows?: ApplyResult["supersededRows"],
): EventWithPrevious[] {
  const previous = previousKeyValues(view, events, compactRevision, supersededRows);
  return events.map((event, index) => ({ event, prevKv: previous[index] }));
}

export function withoutPreviousValues(events: readonly Event[]): EventWithPrevious[] {
  return events.map((event) => ({ event, prevKv: undefined }));
}

/** Adds up the cost of sending events: memory, and time of the applier. */
class EventMeter {
  /** The events and rows that were read, but aren't sent. */
  skipped = 0;
  #bytes = 0;
  #microseconds = 0;

  /** @param compactRevision Absent: the events are sent without the versions that they superseded. */
  constructor(
    private readonly view: ReadView,
    private readonly compactRevision: Revision | undefined,
  ) {}

  add(event: Event): void {
    const { kv, supersededRevision, historyBytes } = event;
    this.#bytes += EVENT_BYTES + kv.key.length + kv.value.length;
    this.#microseconds += EVENT_MICROSECONDS;
    if (this.compactRevision === undefined || supersededRevision === 0) return;
    this.#microseconds += LOOKUP_MICROSECONDS;
    // A stored event may lack the size. The second change of a key within a revision always does.
    this.#bytes +=
      historyBytes || (previousKeyValue(this.view, event, this.compactRevision)?.value.length ?? 0);
  }

  /** Adds an event that was read, but isn't sent. */
  skip({ kv }: Event): void {
    this.skipped += 1;
    this.#microseconds +=
      EVENT_MICROSECONDS + (kv.key.length + kv.value.length) / SKIPPED_BYTES_PER_MICROSECOND;
  }

  /** Adds rows that were read to find events. */
  readonly addScannedRows = (rows: number): void => {
    this.skipped += rows;
    this.#microseconds += rows * EVENT_MICROSECONDS;
  };

  exceeds(bytesMax: number): boolean {
    return this.#bytes > bytesMax || this.#microseconds > MICROSECONDS_MAX;
  }
}

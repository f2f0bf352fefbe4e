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

/** The maximum size of the events in one history response, even if the request allows more. */
const HISTORY_RESPONSE_BYTES_MAX = 1024 * 1024;
/** Memory that an event takes in addition to its key and values. */
const EVENT_OVERHEAD_BYTES = 100;

/**
 * The time budget for one history read or one batch of watch events. The time isn't measured, but estimated
 * with the constants below. In practice this budget keeps the applier busy for about 20 ms.
 * `history.bench.ts` measures the real times.
 */
const TIME_BUDGET_MICROSECONDS = 12_000;
/** The estimated time to read one event. */
const EVENT_MICROSECONDS = 1;
/** The estimated time to look up the previous value of an event's key. */
const PREVIOUS_VALUE_LOOKUP_MICROSECONDS = 4;
/**
 * The estimated read speed for events that are read but not sent. Events that are sent need no such estimate,
 * because a size limit applies to them.
 */
const SKIPPED_BYTES_PER_MICROSECOND = 512;
/** The maximum number of events in one message, whatever their size. It follows from the time budget. */
export const FEED_EVENTS_MAX = TIME_BUDGET_MICROSECONDS / EVENT_MICROSECONDS;

/**
 * Returns the events of the requested key ranges from a given position on, as an encoded HistoryResponse. The
 * response holds whole revisions, or part of a revision that exceeds the size limit. It may be empty although
 * more events follow, because the reading time is limited too.
 *
 * @param auth The auth version, and the encoded users and roles if the fan-out has requested them.
 */
export function encodeHistory(
  store: EventStore & { readonly revision: Revision },
  request: HistoryRequest,
  auth: Pick<HistoryHead, "users" | "authVersion">,
): Uint8Array {
  const { view, revision, compactRevision } = store;
  const { from, withPrevious } = request;
  if (from.main < compactRevision) return encodeHistoryCompacted(revision, compactRevision);
  const responseHeader = { revision, compactRevision, fromSub: from.sub, ...auth };
  if (from.main > revision) return encodeHistoryEvents({ ...responseHeader, next: from }, []);
  const costMeter = new EventCostMeter(view, withPrevious ? compactRevision : undefined);
  const bytesMax = Math.min(request.bytesMax, HISTORY_RESPONSE_BYTES_MAX);
  const events: Event[] = [];
  /**
   * The last revision to read. If the request starts in the middle of a revision, the response contains only
   * the rest of that revision.
   */
  const lastRevision = from.sub > 0 ? from.main : revision;
  let resumePosition = { main: (lastRevision + 1) as Revision, sub: 0 };
  let isFirstEvent = true;
  for (const { event, isInRanges } of readRangeEvents(
    store,
    from,
    request.ranges,
    costMeter.addScannedRows,
  )) {
    const { main, sub } = event;
    if (main > lastRevision) break;
    if (isInRanges) costMeter.add(event);
    else costMeter.skip(event);
    // A response must make progress. So it may end only at an event that lies after the requested start
    // position.
    const mayEndHere = main > from.main || sub > from.sub;
    if (!isFirstEvent && mayEndHere && costMeter.exceeds(bytesMax)) {
      resumePosition = main > from.main ? { main, sub: 0 } : { main, sub };
      while (main > from.main && events.at(-1)?.main === main) events.pop();
      break;
    }
    isFirstEvent = false;
    if (isInRanges) events.push(event);
  }
  const feedEvents = withPrevious
    ? withPreviousValues(view, events, compactRevision)
    : withoutPreviousValues(events);
  return encodeHistoryEvents(
    { ...responseHeader, next: resumePosition, skipped: costMeter.skipped },
    feedEvents,
  );
}

/**
 * Whether these events, with their previous values, fit into one message without delaying the applier.
 *
 * @param compactRevision `undefined` if the events are sent without previous values.
 */
export function fitsFeed(
  view: ReadView,
  events: readonly Event[],
  compactRevision: Revision | undefined,
  bytesMax: number,
): boolean {
  const costMeter = new EventCostMeter(view, compactRevision);
  for (const event of events) {
    costMeter.add(event);
    if (costMeter.exceeds(bytesMax)) return false;
  }
  return true;
}

/** Pairs each event with the key's previous value, if that value is still known. */
export function withPreviousValues(
  view: ReadView,
  events: readonly Event[],
  compactRevision: Revision,
  supersededRows?: ApplyResult["supersededRows"],
): EventWithPrevious[] {
  const previousKvs = previousKeyValues(view, events, compactRevision, supersededRows);
  return events.map((event, index) => ({ event, prevKv: previousKvs[index] }));
}

export function withoutPreviousValues(events: readonly Event[]): EventWithPrevious[] {
  return events.map((event) => ({ event, prevKv: undefined }));
}

/** Adds up the memory and the applier time that sending events takes. */
class EventCostMeter {
  /** The number of events and rows that were read, but aren't sent. */
  skipped = 0;
  #bytes = 0;
  #microseconds = 0;

  /**
   * @param compactRevision `undefined` if the events are sent without previous values.
   */
  constructor(
    private readonly view: ReadView,
    private readonly compactRevision: Revision | undefined,
  ) {}

  add(event: Event): void {
    const { kv, supersededRevision, historyBytes } = event;
    this.#bytes += EVENT_OVERHEAD_BYTES + kv.key.length + kv.value.length;
    this.#microseconds += EVENT_MICROSECONDS;
    if (this.compactRevision === undefined || supersededRevision === 0) return;
    this.#microseconds += PREVIOUS_VALUE_LOOKUP_MICROSECONDS;
    // `historyBytes` is the size of the previous value, if the stored event records it. Otherwise that value
    // is looked up. The second change of a key within one revision never records the size.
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
    return this.#bytes > bytesMax || this.#microseconds > TIME_BUDGET_MICROSECONDS;
  }
}

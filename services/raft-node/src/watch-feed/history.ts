import {
  previousKeyValue,
  previousKeyValues,
  readEvents,
  type Event,
  type ReadView,
  type Revision,
} from "@quorate/mvcc";
import type { AppliedPosition, ApplyResult } from "@quorate/state-machine";
import {
  encodeHistoryCompacted,
  encodeHistoryEvents,
  type FedEvent,
  type HistoryHead,
  type HistoryRequest,
} from "@quorate/wire";

/** Limit for the events of one read, even if the request allows more. */
const PART_BYTES_MAX = 1024 * 1024;
/** Memory that an event takes in addition to its key and values. */
const EVENT_BYTES = 100;

/** One read or feed batch may keep the applier busy for about 20 ms. `history.bench.ts` measures these costs. */
const MICROSECONDS_MAX = 12_000;
const EVENT_MICROSECONDS = 1;
const LOOKUP_MICROSECONDS = 4;
/** More events never fit into one message, whatever their size. */
export const FED_EVENTS_MAX = MICROSECONDS_MAX / EVENT_MICROSECONDS;

/**
 * Returns the events from a given place on, as an encoded HistoryResponse. It holds whole revisions, or a part of a
 * revision that is larger than the limit.
 *
 * @param auth The version of the users and roles, and these themselves if the fan-out has asked for them.
 */
export function encodeHistory(
  view: ReadView,
  request: HistoryRequest,
  position: AppliedPosition,
  auth: Pick<HistoryHead, "users" | "authVersion">,
): Uint8Array {
  const { revision, compactRevision } = position;
  const { from, withPrevious } = request;
  if (from.main < compactRevision) return encodeHistoryCompacted(revision, compactRevision);
  const meter = new EventMeter(view, withPrevious ? compactRevision : undefined);
  const bytesMax = Math.min(request.bytesMax, PART_BYTES_MAX);
  const events: Event[] = [];
  /** How many of `events` belong to complete revisions. */
  let whole = 0;
  let next = from.main > revision ? from : { main: (revision + 1) as Revision, sub: 0 };
  for (const event of readEvents(view, from.main, from.sub)) {
    const { main, sub } = event;
    if (sub === 0) whole = events.length;
    meter.add(event);
    const isFull = events.length > 0 && meter.exceeds(bytesMax);
    const isRestOver = from.sub > 0 && main > from.main;
    if (isRestOver || isFull) {
      next = whole > 0 ? { main, sub: 0 } : { main, sub };
      if (whole > 0) events.length = whole;
      break;
    }

    events.push(event);
  }
  const head = { revision, compactRevision, fromSub: from.sub, next, ...auth };
  const fed = withPrevious ? withPreviousOf(view, events, compactRevision) : withoutPreviousOf(events);
  return encodeHistoryEvents(head, fed);
}

/**
 * Whether these events, with the versions that they superseded, fit into one message without delaying the applier.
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
export function withPreviousOf(
  view: ReadView,
  events: readonly Event[],
  compactRevision: Revision,
  supersededRows?: ApplyResult["supersededRows"],
): FedEvent[] {
  const previous = previousKeyValues(view, events, compactRevision, supersededRows);
  return events.map((event, at) => ({ event, prevKv: previous[at] }));
}

export function withoutPreviousOf(events: readonly Event[]): FedEvent[] {
  return events.map((event) => ({ event, prevKv: undefined }));
}

/** Adds up the cost of sending events: memory, and time of the applier. */
class EventMeter {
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

  exceeds(bytesMax: number): boolean {
    return this.#bytes > bytesMax || this.#microseconds > MICROSECONDS_MAX;
  }
}

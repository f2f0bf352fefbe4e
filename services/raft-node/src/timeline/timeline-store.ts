import {
  EVENT_TEXT_LENGTH_MAX,
  mergeEventRecords,
  TIMED_REVISIONS_MAX,
  type EventRecord,
  type RevisionSpan,
  type TimelineResponse,
  type TimelineQuery,
} from "@quorate/inspection";
import { mergeSpans, findRevisionTimes } from "./revision-spans";

export type TimelineContents = Pick<TimelineResponse, "events" | "spans">;

/**
 * Holds a member's timeline in memory: the cluster's notable events, such as elections and alarms, and the
 * times at which revisions were written. It has no clock.
 */
export class TimelineStore {
  /** The recorded cluster events, oldest first. */
  events: readonly EventRecord[] = [];
  /** Ranges of revisions, each with the time range in which it was written. */
  spans: readonly RevisionSpan[] = [];
  /**
   * For each event id: the event as JSON, and the value of the change counter when the event last changed.
   */
  #eventVersions = new Map<string, { readonly json: string; readonly change: number }>();
  /**
   * Rises whenever an event is added or updated. Peers use it to fetch only the events that changed since
   * their last poll.
   */
  #changeCounter = 0;

  /** @param changed Called after each change. `isNew` is true if an event was added, and not only updated. */
  constructor(
    private readonly incarnation: number,
    private readonly changed: (isNew: boolean) => void,
  ) {}

  /**
   * Adds events and revision spans. They come from other processes or from a file, so malformed ones are
   * skipped.
   */
  add({ events, spans }: TimelineContents): void {
    if (Array.isArray(spans) && spans.length > 0) this.#addSpans(spans.filter(isSpan));
    if (Array.isArray(events) && events.length > 0) this.#addEvents(events.filter(isEventRecord));
  }

  respond({ told: pushedEvents, spans, since, revisions, after: cursor }: TimelineQuery): TimelineResponse {
    this.add({ events: pushedEvents, spans });
    if (Array.isArray(revisions))
      return { times: findRevisionTimes(this.spans, revisions.slice(0, TIMED_REVISIONS_MAX)) };
    if (since !== undefined)
      return { events: this.events.filter(({ time, until = time }) => until >= since) };
    if (cursor === undefined) return {};
    const { incarnation } = this;
    const { change, revision } = cursor.incarnation === incarnation ? cursor : { change: 0, revision: 0 };
    return {
      events: this.events.filter(({ id }) => this.#eventVersions.get(id)!.change > change),
      spans: this.spans.filter(([, last]) => last > revision),
      cursor: { incarnation, change: this.#changeCounter, revision: this.spans.at(-1)?.[1] ?? 0 },
    };
  }

  /**
   * Returns how often an on/off condition, such as an alarm, has been switched. Each switch is an event, with
   * the ids `<subject>/1`, `<subject>/2` and so on. The first switch turns the condition on, so an odd result
   * means that it is on.
   */
  lastToggle(subject: string): number {
    const prefix = `${subject}/`;
    const toggleNumbers = this.events.map(({ id }) =>
      id.startsWith(prefix) ? Number(id.slice(prefix.length)) || 0 : 0,
    );
    return toggleNumbers.reduce((a, b) => Math.max(a, b), 0);
  }

  #addSpans(spans: readonly RevisionSpan[]): void {
    const previousSpans = this.spans;
    this.spans = mergeSpans([...previousSpans, ...spans]);
    if (this.spans.length !== previousSpans.length || this.spans.at(-1)?.[1] !== previousSpans.at(-1)?.[1])
      this.changed(false);
  }

  #addEvents(events: readonly EventRecord[]): void {
    const previousEvents = new Set(this.events);
    const oldVersions = this.#eventVersions;
    const changeCounterBefore = this.#changeCounter;
    const truncatedEvents = events.map((event) => ({
      ...event,
      text: event.text.slice(0, EVENT_TEXT_LENGTH_MAX),
    }));
    this.events = mergeEventRecords([...this.events, ...truncatedEvents]);
    this.#eventVersions = new Map(
      this.events.map((event) => {
        const version = oldVersions.get(event.id);
        if (previousEvents.has(event)) return [event.id, version!];
        const json = JSON.stringify(event);
        return [event.id, json === version?.json ? version : { json, change: (this.#changeCounter += 1) }];
      }),
    );
    if (this.#changeCounter > changeCounterBefore)
      this.changed(this.events.some(({ id }) => !oldVersions.has(id)));
  }
}

function isSpan(span: unknown): span is RevisionSpan {
  return Array.isArray(span) && span.length === 4 && span.every((number) => Number.isSafeInteger(number));
}

function isEventRecord(event: unknown): event is EventRecord {
  const { id, kind, text, time } = (event ?? {}) as Partial<EventRecord>;
  return [id, kind, text].every((field) => typeof field === "string") && Number.isSafeInteger(time);
}

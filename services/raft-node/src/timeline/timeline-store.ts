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

/** The events and the times of revisions that a member knows. It has no clock. */
export class TimelineStore {
  /** Oldest first. */
  events: readonly EventRecord[] = [];
  spans: readonly RevisionSpan[] = [];
  /**
   * For each event id: the event as JSON, and the value of the change counter when the event last changed.
   */
  #eventVersions = new Map<string, { readonly json: string; readonly change: number }>();
  #changeCounter = 0;

  /** @param changed Called after each change. `isNew` is true if an event was added, and not only updated. */
  constructor(
    private readonly incarnation: number,
    private readonly changed: (isNew: boolean) => void,
  ) {}

  /**
   * Adds events and spans. It skips malformed ones, because they come from other processes or from a file.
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
   * Returns how often an on/off condition, such as an alarm, has toggled. The condition's events have the ids
   * `subject/1`, `subject/2` and so on, so an odd result means that it is on.
   */
  lastToggle(subject: string): number {
    const prefix = `${subject}/`;
    const toggles = this.events.map(({ id }) =>
      id.startsWith(prefix) ? Number(id.slice(prefix.length)) || 0 : 0,
    );
    return toggles.reduce((a, b) => Math.max(a, b), 0);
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
    const lastChange = this.#changeCounter;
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
    if (this.#changeCounter > lastChange) this.changed(this.events.some(({ id }) => !oldVersions.has(id)));
  }
}

function isSpan(span: unknown): span is RevisionSpan {
  return Array.isArray(span) && span.length === 4 && span.every((number) => Number.isSafeInteger(number));
}

function isEventRecord(event: unknown): event is EventRecord {
  const { id, kind, text, time } = (event ?? {}) as Partial<EventRecord>;
  return [id, kind, text].every((field) => typeof field === "string") && Number.isSafeInteger(time);
}

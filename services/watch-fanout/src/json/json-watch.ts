import { invariant } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { WatchItem } from "@quorate/watch";
import { type ResumePosition, FROM_NOW, formatResumePosition, type JsonWatchRequest } from "./json-request";
import { GrpcCode } from "@quorate/grpc";
import { messageToJson, type JsonValue, type RevisionTraces, type WatchOrigin } from "@quorate/protocol";
import type { Refusal } from "../watch-permissions";

/** The size limits of a JSON watch. See {@link JsonWatchOptions}. */
export const WATCH_LIMITS = { messageBytes: 256 * 1024, watchBytes: 4 * 1024 * 1024 };

export interface JsonWatchOptions {
  /** The target size of a message. A message ends after the event that makes its text reach this size. */
  readonly messageBytes: number;
  /**
   * The watch ends after sending about this many bytes, and the subscriber then requests a new watch for the
   * rest. This limits how much data can pile up for a subscriber that reads slowly or not at all.
   */
  readonly watchBytes: number;
}

type EventsItem = Extract<WatchItem, { kind: "events" }>;

/**
 * Converts one watcher's events and notifications into JSON messages for its subscriber. Each message has a
 * sequence number and the position to resume from.
 */
export class JsonWatch {
  readonly #request: JsonWatchRequest;
  #lastSequenceNumber = 0;
  #sentBytes = 0;
  /** Where the subscriber resumes after the last message. */
  #resumePosition: ResumePosition;
  /** The revision of the most recent event, and how many events of that revision have arrived so far. */
  #lastEventPosition: ResumePosition = FROM_NOW;
  #isCreated = false;

  constructor(
    request: JsonWatchRequest,
    private readonly options: JsonWatchOptions,
  ) {
    this.#request = request;
    this.#resumePosition = request.from;
  }

  /** Whether the subscriber has been told where the watch begins. */
  get isCreated(): boolean {
    return this.#isCreated;
  }

  /**
   * Whether the watch has reached its byte limit, so that the subscriber must request a new watch for the
   * remaining events.
   */
  get hasReachedByteLimit(): boolean {
    return this.#sentBytes >= this.options.watchBytes;
  }

  /**
   * Yields the JSON messages for one item of the watcher's output, in order. An item is a batch of events, or
   * a notice such as "created" or "compacted".
   */
  *messages(item: WatchItem, origin: WatchOrigin, traces?: RevisionTraces): Generator<string, void> {
    switch (item.kind) {
      case "created":
        this.#isCreated = true;
        if (this.#resumePosition.revision === 0) this.#resumePosition = { revision: item.next, events: 0 };
        yield this.#buildMessage({ created: true }, item.revision, origin);
        return;
      case "events":
        return yield* this.#eventMessages(item, origin, traces);
      case "compacted":
        yield this.#compactedMessage(item.compactRevision, origin);
        return;
      case "progress":
        return;
    }
  }

  /**
   * Returns a heartbeat message. Heartbeats let the subscriber and the fan-out each detect that the other
   * side is gone.
   */
  heartbeat(revision: Revision, isBehind: boolean, origin: WatchOrigin): string {
    if (!isBehind && this.#resumePosition.revision <= revision)
      this.#resumePosition = { revision: (revision + 1) as Revision, events: 0 };
    // While the watch is catching up, the header's revision must stay below the revisions of the unsent
    // events.
    const headerRevision = isBehind
      ? Math.min(revision, Math.max(0, this.#resumePosition.revision - 1))
      : revision;
    return this.#buildMessage({}, headerRevision as Revision, origin);
  }

  /**
   * Returns the final message of a watch that the subscriber can resume with a new request, possibly at
   * another fan-out. The message has no sequence number, which makes subscribers send that new request.
   */
  endedMessage(reason: string): string {
    return JSON.stringify({ ended: reason, ...this.#resumeFields });
  }

  /** Returns the last message of a watch that can't be resumed. */
  canceledMessage(reason: string, fields: { readonly [name: string]: JsonValue } = {}): string {
    this.#lastSequenceNumber += 1;
    return JSON.stringify({
      sequence: this.#lastSequenceNumber,
      canceled: true,
      cancel_reason: reason,
      ...fields,
    });
  }

  #compactedMessage(compactRevision: Revision, origin: WatchOrigin): string {
    const reason =
      `mvcc: required revision has been compacted: the events before revision ${compactRevision} are gone. ` +
      "Read the keys again, and watch from the revision after that of the answer";
    const header = toJsonHeader(compactRevision, origin);
    return this.canceledMessage(reason, { compact_revision: `${compactRevision}`, header });
  }

  *#eventMessages(
    item: EventsItem,
    origin: WatchOrigin,
    traces: RevisionTraces | undefined,
  ): Generator<string, void> {
    let eventTexts: string[] = [];
    let eventTextBytes = 0;
    const { from, encoding } = this.#request;
    const options = { text: encoding === "text/json" };
    for (const event of item.events) {
      const json = messageToJson("mvccpb.Event", event, options);
      const revision = Number((json.kv as { mod_revision: string }).mod_revision) as Revision;
      invariant(
        revision >= this.#lastEventPosition.revision,
        "a watcher gets its events in the order of their revisions",
      );
      const earlierEventsOfRevision =
        revision === this.#lastEventPosition.revision ? this.#lastEventPosition.events : 0;
      this.#lastEventPosition = { revision, events: earlierEventsOfRevision + 1 };
      // Skip events that the subscriber has already received from an earlier watch.
      if (revision === from.revision && earlierEventsOfRevision < from.events) continue;
      if (eventTextBytes >= this.options.messageBytes) {
        // The message is full, so send it without the current event. Its header has the revision before that
        // event's.
        yield this.#eventsMessage(eventTexts, (revision - 1) as Revision, origin);
        eventTexts = [];
        eventTextBytes = 0;
      }
      this.#resumePosition = this.#lastEventPosition;
      const text = JSON.stringify({ type: "PUT", ...json, traceparent: traces?.get(revision) });
      eventTexts.push(text);
      eventTextBytes += text.length;
    }
    // `nextSub` is set if more events of the same revision follow. Otherwise the revision is complete, and
    // the subscriber can resume at the next revision.
    if (item.nextSub === undefined) this.#resumePosition = { revision: item.next, events: 0 };
    if (eventTexts.length > 0) yield this.#eventsMessage(eventTexts, item.revision, origin);
  }

  #eventsMessage(events: readonly string[], revision: Revision, origin: WatchOrigin): string {
    const message = this.#buildMessage({}, revision, origin);
    const text = `${message.slice(0, -1)},"events":[${events.join(",")}]}`;
    this.#sentBytes += text.length;
    return text;
  }

  #buildMessage(
    fields: { readonly [name: string]: JsonValue },
    revision: Revision,
    origin: WatchOrigin,
  ): string {
    this.#lastSequenceNumber += 1;
    const header = toJsonHeader(revision, origin);
    return JSON.stringify({ sequence: this.#lastSequenceNumber, ...fields, ...this.#resumeFields, header });
  }

  get #resumeFields(): { readonly [name: string]: JsonValue } {
    const { watchId } = this.#request;
    const watchIdField = watchId === 0n ? {} : { watch_id: `${watchId}` };
    return this.#resumePosition.revision === 0
      ? watchIdField
      : { next_revision: formatResumePosition(this.#resumePosition), ...watchIdField };
  }
}

/** Returns a response header in JSON, in the same form as in the JSON responses of the other API methods. */
function toJsonHeader(revision: Revision, { clusterId, memberId, term }: WatchOrigin): JsonValue {
  return {
    cluster_id: `${clusterId}`,
    member_id: `${memberId}`,
    revision: `${revision}`,
    raft_term: `${term}`,
  };
}

/** Returns the message that tells a subscriber that its watch request was refused. */
export function refusalMessage(request: JsonWatchRequest, { code, text }: Refusal): string {
  const watch = new JsonWatch(request, WATCH_LIMITS);
  return code === GrpcCode.UNAVAILABLE ? watch.endedMessage(text) : watch.canceledMessage(text);
}

import { invariant } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { WatchItem } from "@quorate/watch";
import { type ResumePosition, FROM_NOW, formatResumePosition, type JsonWatchRequest } from "./json-request";
import { GrpcCode } from "@quorate/grpc";
import { messageToJson, type JsonValue, type RevisionTraces, type WatchOrigin } from "@quorate/protocol";
import type { Refusal } from "../watch-permissions";

export const WATCH_LIMITS = { messageBytes: 256 * 1024, watchBytes: 4 * 1024 * 1024 };

export interface JsonWatchOptions {
  /** A message ends after the event with which its text reaches this length. */
  readonly messageBytes: number;
  /**
   * The watch ends after about this many bytes of messages. Its subscriber then asks for the rest. So one
   * that reads slowly, or not at all, never has more than this waiting.
   */
  readonly watchBytes: number;
}

type EventsItem = Extract<WatchItem, { kind: "events" }>;

/**
 * Turns the items of one watcher into the messages that its subscriber gets: numbered, and each with the
 * position to resume from.
 */
export class JsonWatch {
  readonly #request: JsonWatchRequest;
  #sequence = 0;
  #bytes = 0;
  /** Where the subscriber resumes after the last message. */
  #resumePosition: ResumePosition;
  /** The revision of the last event, and how many events of it have come. */
  #lastEvent: ResumePosition = FROM_NOW;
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

  /** Whether the watch has reached its byte limit, so that the subscriber must request the rest anew. */
  get isFull(): boolean {
    return this.#bytes >= this.options.watchBytes;
  }

  /** Yields the messages to send for an item, in order. */
  *messages(item: WatchItem, origin: WatchOrigin, traces?: RevisionTraces): Generator<string, void> {
    switch (item.kind) {
      case "created":
        this.#isCreated = true;
        if (this.#resumePosition.revision === 0) this.#resumePosition = { revision: item.next, events: 0 };
        yield this.#message({ created: true }, item.revision, origin);
        return;
      case "events":
        return yield* this.#events(item, origin, traces);
      case "compacted":
        yield this.#compactedMessage(item.compactRevision, origin);
        return;
      case "progress":
        return;
    }
  }

  /** Returns a heartbeat message, which shows both sides that the other one is there. */
  heartbeat(revision: Revision, isBehind: boolean, origin: WatchOrigin): string {
    if (!isBehind && this.#resumePosition.revision <= revision)
      this.#resumePosition = { revision: (revision + 1) as Revision, events: 0 };
    // While the watch catches up, the header must not pass the events that are still to come.
    const reached = isBehind ? Math.min(revision, Math.max(0, this.#resumePosition.revision - 1)) : revision;
    return this.#message({}, reached as Revision, origin);
  }

  /**
   * Returns the last message of a watch that can be resumed elsewhere. It has no number, so that subscribers
   * send a new request.
   */
  endedMessage(reason: string): string {
    return JSON.stringify({ ended: reason, ...this.#resumeFields });
  }

  /** Returns the last message of a watch that can't be resumed. */
  canceledMessage(reason: string, fields: { readonly [name: string]: JsonValue } = {}): string {
    this.#sequence += 1;
    return JSON.stringify({ sequence: this.#sequence, canceled: true, cancel_reason: reason, ...fields });
  }

  #compactedMessage(compactRevision: Revision, origin: WatchOrigin): string {
    const reason =
      `mvcc: required revision has been compacted: the events before revision ${compactRevision} are gone. ` +
      "Read the keys again, and watch from the revision after that of the answer";
    const header = toJsonHeader(compactRevision, origin);
    return this.canceledMessage(reason, { compact_revision: `${compactRevision}`, header });
  }

  *#events(
    item: EventsItem,
    origin: WatchOrigin,
    traces: RevisionTraces | undefined,
  ): Generator<string, void> {
    let texts: string[] = [];
    let bytes = 0;
    const { from, encoding } = this.#request;
    const options = { text: encoding === "text/json" };
    for (const event of item.events) {
      const json = messageToJson("mvccpb.Event", event, options);
      const revision = Number((json.kv as { mod_revision: string }).mod_revision) as Revision;
      invariant(
        revision >= this.#lastEvent.revision,
        "a watcher gets its events in the order of their revisions",
      );
      const earlier = revision === this.#lastEvent.revision ? this.#lastEvent.events : 0;
      this.#lastEvent = { revision, events: earlier + 1 };
      // The subscriber has it from an earlier watch.
      if (revision === from.revision && earlier < from.events) continue;
      if (bytes >= this.options.messageBytes) {
        yield this.#eventsMessage(texts, (revision - 1) as Revision, origin); // this event is still to come
        texts = [];
        bytes = 0;
      }
      this.#resumePosition = this.#lastEvent;
      const text = JSON.stringify({ type: "PUT", ...json, traceparent: traces?.get(revision) });
      texts.push(text);
      bytes += text.length;
    }
    // `next` lies within a revision if more of its events follow.
    if (item.nextSub === undefined) this.#resumePosition = { revision: item.next, events: 0 };
    if (texts.length > 0) yield this.#eventsMessage(texts, item.revision, origin);
  }

  #eventsMessage(events: readonly string[], revision: Revision, origin: WatchOrigin): string {
    const message = this.#message({}, revision, origin);
    const text = `${message.slice(0, -1)},"events":[${events.join(",")}]}`;
    this.#bytes += text.length;
    return text;
  }

  #message(fields: { readonly [name: string]: JsonValue }, revision: Revision, origin: WatchOrigin): string {
    this.#sequence += 1;
    const header = toJsonHeader(revision, origin);
    return JSON.stringify({ sequence: this.#sequence, ...fields, ...this.#resumeFields, header });
  }

  get #resumeFields(): { readonly [name: string]: JsonValue } {
    const { watchId } = this.#request;
    const id = watchId === 0n ? {} : { watch_id: `${watchId}` };
    return this.#resumePosition.revision === 0
      ? id
      : { next_revision: formatResumePosition(this.#resumePosition), ...id };
  }
}

/** Returns a response header in JSON, as in the responses of the other methods. */
function toJsonHeader(revision: Revision, { clusterId, memberId, term }: WatchOrigin): JsonValue {
  return {
    cluster_id: `${clusterId}`,
    member_id: `${memberId}`,
    revision: `${revision}`,
    raft_term: `${term}`,
  };
}

/** Returns the only message of a watch that can't begin. */
export function refusalMessage(request: JsonWatchRequest, { code, text }: Refusal): string {
  const watch = new JsonWatch(request, WATCH_LIMITS);
  return code === GrpcCode.UNAVAILABLE ? watch.endedMessage(text) : watch.canceledMessage(text);
}

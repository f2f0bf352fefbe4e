import { assertNever } from "@quorate/base";
import type { KeyRange, Revision } from "@quorate/mvcc";
import { toEventMessage } from "@quorate/protocol";
import type { Logger } from "@quorate/telemetry";
import type { Headers } from "@quorate/transport";
import type { StreamId, WatchDelivery, WatcherNumber, WatchHub, WatchItem } from "@quorate/watch";
import type { Subjects } from "@quorate/wire";

/**
 * The result of the latest election of the fan-out that publishes changes as NATS messages: whether this
 * fan-out was elected, and up to which revision events have been published.
 */
export interface PublisherElectionMessage {
  readonly kind: "publisher-election";
  readonly isElected: boolean;
  /** The revision up to which events have been published, or 0 if that is unknown. */
  readonly published: Revision;
}

export type EventPublisherMessage =
  | PublisherElectionMessage
  /**
   * The result of flushing the NATS connection. `isConfirmed` is true if the broker has received everything
   * that was published before the flush.
   */
  | { readonly kind: "flushed"; readonly isConfirmed: boolean };

/**
 * The id of the internal watch stream through which a fan-out receives the events that it publishes as NATS
 * messages. Subscribers use other ids.
 */
export const EVENT_PUBLISHER_STREAM_ID = 0n as StreamId;
/** The watcher's number within the publisher's stream, which has only one watcher. */
const ONLY_WATCHER_NUMBER = 1 as WatcherNumber;
const EVERY_KEY: KeyRange = { key: new Uint8Array([0]), rangeEnd: new Uint8Array([0]) };

interface PublishedPosition {
  /**
   * The sequence number of the last delivery (a batch of events from the watch stream) that was published.
   */
  readonly sequence: number;
  /** The last revision in that delivery. */
  readonly revision: Revision;
}

/**
 * Publishes every change of a key as a NATS message on the key's event subject, while this fan-out is the
 * elected publisher. The publisher watches all keys like any other subscriber, so the `WatchHub` takes care
 * of missed events, switches between nodes, and catching up. Events are acknowledged to the hub once the
 * broker has confirmed them.
 *
 * Revisions are published in order. After a lost connection or a change of publisher, publishing resumes
 * after the last confirmed revision, so some events may be published twice. No event is skipped, unless it
 * has been compacted in the meantime.
 */
export class EventPublisher {
  #publishedRevision = 0 as Revision;
  /**
   * The lowest revision at which this fan-out started to receive events from a node. Publishing starts after
   * this revision if no published revision is known.
   */
  #firstFollowedRevision: Revision | undefined;
  #isStreamOpen = false;
  /** How far events have been sent to the broker, whether it has confirmed them or not. */
  #sentPosition: PublishedPosition = { sequence: 0, revision: 0 as Revision };
  /**
   * The position that the flush in progress will confirm. It is "void" if the watch stream was closed during
   * the flush, and `undefined` if no flush is in progress.
   */
  #positionBeingFlushed: PublishedPosition | "void" | undefined;

  constructor(
    /** Bytes of events that may be published before the broker has confirmed them. */
    private readonly windowBytes: number,
    private readonly subjects: Subjects,
    private readonly logger: Logger,
    private readonly publish: (subject: string, payload: Uint8Array, headers?: Headers) => void,
    private readonly flush: () => void,
    /** Only changes of keys with these prefixes are published. Default: all. */
    private readonly prefixes?: readonly Uint8Array[],
  ) {}

  /** The revision up to which events have been published, or 0 if that is unknown. */
  get published(): Revision {
    return this.#publishedRevision;
  }

  /**
   * Records the revision at which the fan-out begins to receive events. The first election of a publisher
   * takes seconds, and the events from that time must still be published.
   */
  onHubOpened(revision: Revision): void {
    if (this.#firstFollowedRevision === undefined || revision < this.#firstFollowedRevision)
      this.#firstFollowedRevision = revision;
  }

  /**
   * Stops publishing, and marks the events up to `revision` as done, so that they won't be published later
   * either.
   *
   * @param hub The fan-out's registry of watchers, if it has one. See {@link onElection}.
   */
  suppress(hub: WatchHub | undefined, revision: Revision): void {
    this.onElection(hub, { kind: "publisher-election", isElected: false, published: revision });
  }

  /**
   * Starts or stops publishing, depending on whether this fan-out was elected as the publisher.
   *
   * @param hub The fan-out's registry of watchers, from which the publisher gets its events. `undefined`
   *   while the fan-out has no feed from a raft-node.
   */
  onElection(hub: WatchHub | undefined, { isElected, published }: PublisherElectionMessage): void {
    if (published > this.#publishedRevision) this.#publishedRevision = published;
    if (hub === undefined) return;
    if (!isElected) return this.#stopPublishing(hub);
    if (!this.#isStreamOpen) this.#startPublishing(hub);
  }

  /**
   * Called when the fan-out has discarded its `WatchHub`, which held all watch streams. The publisher's
   * stream is then closed too.
   */
  hubLost(): void {
    this.#isStreamOpen = false;
    if (this.#positionBeingFlushed !== undefined) this.#positionBeingFlushed = "void";
  }

  deliver(hub: WatchHub, { items, sequence }: WatchDelivery): void {
    if (items.length === 0) return;
    let { revision } = this.#sentPosition;
    for (const item of items) revision = this.#publishItem(item, revision);
    this.#sentPosition = { sequence, revision };
    if (items.some(({ kind }) => kind === "compacted")) {
      // The next election result reopens the stream, at the oldest revision that wasn't compacted.
      this.#stopPublishing(hub);
      this.#publishedRevision = revision;
      return;
    }
    this.#flush();
  }

  onFlushed(hub: WatchHub | undefined, isConfirmed: boolean): void {
    const flushedPosition = this.#positionBeingFlushed;
    this.#positionBeingFlushed = undefined;
    if (hub === undefined || !this.#isStreamOpen) return;
    if (flushedPosition === undefined || flushedPosition === "void") return this.#flush();
    // If the flush failed, close the stream. The next election result reopens it after the last confirmed
    // revision.
    if (!isConfirmed) return this.#stopPublishing(hub);
    this.#publishedRevision = flushedPosition.revision;
    hub.acknowledge(EVENT_PUBLISHER_STREAM_ID, flushedPosition.sequence);
    if (this.#sentPosition.sequence > flushedPosition.sequence) this.#flush();
  }

  #startPublishing(hub: WatchHub): void {
    const startAfterRevision =
      this.#publishedRevision === 0 ? (this.#firstFollowedRevision ?? hub.revision) : this.#publishedRevision;
    const firstRevision = (startAfterRevision + 1) as Revision;
    this.logger.info("publishing event subjects", { from: firstRevision });
    this.#isStreamOpen = true;
    this.#sentPosition = { sequence: 0, revision: startAfterRevision };
    hub.open(EVENT_PUBLISHER_STREAM_ID, this.windowBytes, true);
    const spec = { range: EVERY_KEY, prevKv: false, noPut: false, noDelete: false };
    hub.command(EVENT_PUBLISHER_STREAM_ID, 1, [
      { kind: "create", watcher: ONLY_WATCHER_NUMBER, spec, next: firstRevision, seen: 0 as Revision },
    ]);
  }

  #stopPublishing(hub: WatchHub): void {
    if (!this.#isStreamOpen) return;
    this.logger.info("no longer publishing event subjects", { published: this.#publishedRevision });
    hub.close(EVENT_PUBLISHER_STREAM_ID);
    this.hubLost();
  }

  /**
   * Publishes the events of one watch item, and returns the revision up to which all events have now been
   * sent.
   */
  #publishItem(item: WatchItem, sentRevision: Revision): Revision {
    switch (item.kind) {
      case "created":
        return Math.max(sentRevision, item.next - 1) as Revision;
      case "events":
        for (const event of item.events) this.#publishEvent(event);
        return (item.next - 1) as Revision;
      case "compacted":
        this.logger.warn("event subjects have a gap: the next events have been compacted", {
          from: sentRevision + 1,
          to: item.compactRevision - 1,
        });
        return (item.compactRevision - 1) as Revision;
      case "progress":
        return sentRevision;
      default:
        return assertNever(item);
    }
  }

  #publishEvent(event: Uint8Array): void {
    const message = toEventMessage(event, this.subjects, this.prefixes);
    // Skip a key that is outside `--event-prefixes`, or too long for a NATS subject. Clients that need such a
    // key must use a watch.
    if (message === undefined) return;
    this.publish(message.subject, message.payload, message.headers);
  }

  #flush(): void {
    if (this.#positionBeingFlushed !== undefined || this.#sentPosition.sequence === 0) return;
    this.#positionBeingFlushed = this.#sentPosition;
    this.flush();
  }
}

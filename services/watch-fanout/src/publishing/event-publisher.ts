import { assertNever } from "@quorate/base";
import type { KeyRange, Revision } from "@quorate/mvcc";
import { toEventMessage } from "@quorate/protocol";
import type { Logger } from "@quorate/telemetry";
import type { Headers } from "@quorate/transport";
import type { StreamId, WatchDelivery, WatcherNumber, WatchHub, WatchItem } from "@quorate/watch";
import type { Subjects } from "@quorate/wire";

/**
 * The result of the last election: whether this fan-out publishes event subjects, and how far they are
 * published.
 */
export interface PublisherElectionMessage {
  readonly kind: "publisher-election";
  readonly isElected: boolean;
  /** The revision up to which events are published. 0: unknown. */
  readonly published: Revision;
}

export type EventPublisherMessage =
  | PublisherElectionMessage
  /** `isConfirmed`: the broker has received everything that was published before the flush. */
  | { readonly kind: "flushed"; readonly isConfirmed: boolean };

/** The stream that a fan-out opens for itself. Subscribers use other ids. */
export const EVENT_STREAM = 0n as StreamId;
const WATCHER = 1 as WatcherNumber;
const EVERY_KEY: KeyRange = { key: new Uint8Array([0]), rangeEnd: new Uint8Array([0]) };

interface PublishedPosition {
  /** The last published delivery, and its last revision. */
  readonly sequence: number;
  readonly revision: Revision;
}

/**
 * Publishes every event on its event subject, while this fan-out is the elected publisher. It watches all
 * keys like any subscriber, so the hub handles gaps in the feed, changes of the node, and catching up. A
 * confirmation of the broker acknowledges the events.
 *
 * Revisions are published in order. After a lost connection, or another publisher, it goes on after the last
 * confirmed revision. So some events may be published twice. None is left out, unless it has been compacted
 * meanwhile.
 */
export class EventPublisher {
  #published = 0 as Revision;
  /** The lowest revision at which this fan-out has begun to follow a node. */
  #firstFollowedRevision: Revision | undefined;
  #open = false;
  #sent: PublishedPosition = { sequence: 0, revision: 0 as Revision };
  /** The position that the running flush will confirm. "void": its stream was closed meanwhile. */
  #flushing: PublishedPosition | "void" | undefined;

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

  /** Events up to this revision are published. 0: unknown. */
  get published(): Revision {
    return this.#published;
  }

  /**
   * Called when a new hub begins at `revision`. The first election takes seconds, and the events of that time
   * must not be left out.
   */
  hubOpened(revision: Revision): void {
    if (this.#firstFollowedRevision === undefined || revision < this.#firstFollowedRevision)
      this.#firstFollowedRevision = revision;
  }

  /** Stops publishing. The events up to `revision` are not published later either. */
  suppress(hub: WatchHub | undefined, revision: Revision): void {
    this.onElection(hub, { kind: "publisher-election", isElected: false, published: revision });
  }

  onElection(hub: WatchHub | undefined, { isElected, published }: PublisherElectionMessage): void {
    if (published > this.#published) this.#published = published;
    if (hub === undefined) return;
    if (!isElected) return this.#close(hub);
    if (!this.#open) this.#begin(hub);
  }

  /** The hub was closed, and the stream with it. */
  hubLost(): void {
    this.#open = false;
    if (this.#flushing !== undefined) this.#flushing = "void";
  }

  deliver(hub: WatchHub, { items, sequence }: WatchDelivery): void {
    if (items.length === 0) return;
    let { revision } = this.#sent;
    for (const item of items) revision = this.#publish(item, revision);
    this.#sent = { sequence, revision };
    if (items.some(({ kind }) => kind === "compacted")) {
      this.#close(hub); // the next election result opens it again, where history begins
      this.#published = revision;
      return;
    }
    this.#flush();
  }

  flushed(hub: WatchHub | undefined, isConfirmed: boolean): void {
    const confirmed = this.#flushing;
    this.#flushing = undefined;
    if (hub === undefined || !this.#open) return;
    if (confirmed === undefined || confirmed === "void") return this.#flush();
    // The next election result opens it again, after the last confirmed revision.
    if (!isConfirmed) return this.#close(hub);
    this.#published = confirmed.revision;
    hub.acknowledge(EVENT_STREAM, confirmed.sequence);
    if (this.#sent.sequence > confirmed.sequence) this.#flush();
  }

  #begin(hub: WatchHub): void {
    const after = this.#published === 0 ? (this.#firstFollowedRevision ?? hub.revision) : this.#published;
    const next = (after + 1) as Revision;
    this.logger.info("publishing event subjects", { from: next });
    this.#open = true;
    this.#sent = { sequence: 0, revision: after };
    hub.open(EVENT_STREAM, this.windowBytes, true);
    const spec = { range: EVERY_KEY, prevKv: false, noPut: false, noDelete: false };
    hub.command(EVENT_STREAM, 1, [{ kind: "create", watcher: WATCHER, spec, next, seen: 0 as Revision }]);
  }

  #close(hub: WatchHub): void {
    if (!this.#open) return;
    this.logger.info("no longer publishing event subjects", { published: this.#published });
    hub.close(EVENT_STREAM);
    this.hubLost();
  }

  /** Publishes an item, and returns the revision up to which events were sent with it. */
  #publish(item: WatchItem, sent: Revision): Revision {
    switch (item.kind) {
      case "created":
        return Math.max(sent, item.next - 1) as Revision;
      case "events":
        for (const event of item.events) this.#publishEvent(event);
        return (item.next - 1) as Revision;
      case "compacted":
        this.logger.warn("event subjects have a gap: the next events have been compacted", {
          from: sent + 1,
          to: item.compactRevision - 1,
        });
        return (item.compactRevision - 1) as Revision;
      case "progress":
        return sent;
      default:
        return assertNever(item);
    }
  }

  #publishEvent(event: Uint8Array): void {
    const message = toEventMessage(event, this.subjects, this.prefixes);
    // The key is not chosen, or too long for a subject. Clients that need it must use a watch.
    if (message === undefined) return;
    this.publish(message.subject, message.payload, message.headers);
  }

  #flush(): void {
    if (this.#flushing !== undefined || this.#sent.sequence === 0) return;
    this.#flushing = this.#sent;
    this.flush();
  }
}

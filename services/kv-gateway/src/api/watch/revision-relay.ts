import { Deque } from "@quorate/base";
import type { WatchConnection } from "@quorate/client/internal";
import type { Revision } from "@quorate/mvcc";
import type { WatcherSpec, WatchItem } from "@quorate/watch";
import {
  encodeEvents,
  type WatchResponsePart,
  type RevisionResponseBuilder,
} from "./revision-response-builder";

export interface RevisionRelayOptions {
  /** The watcher's key range and options. */
  readonly spec: WatcherSpec;
  readonly revision: Revision;
  /** The number of events that this watcher got when the revision was read for the first time. */
  readonly events: number;
  readonly builder: RevisionResponseBuilder;
}

export interface RevisionRelayDependencies {
  readonly connect: (
    consumer: (items: readonly WatchItem[], deliveryNumber: number) => void,
  ) => WatchConnection;
  /** Called when events have arrived, so that `RevisionRelay.next` may return more parts. */
  readonly arrived: () => void;
  /**
   * Called if a compaction has removed events or previous values since the revision was first read. No
   * callback is called afterwards.
   */
  readonly compacted: () => void;
}

/**
 * Reads a revision again if its events didn't fit into memory, and forwards them as fast as the client reads.
 * The first read was needed to learn the total size, because gRPC sends a message's length before the
 * message.
 *
 * The relay opens its own stream from a fan-out. It can't use the client's stream, whose flow-control window
 * may be full of later events that wait for this revision.
 */
export class RevisionRelay {
  readonly #connection: WatchConnection;
  /**
   * The response parts that wait to be written. A number in the queue marks the end of a delivery (a batch of
   * events from the fan-out). When `next` reaches the number, it acknowledges that delivery to the fan-out.
   */
  readonly #outputQueue = new Deque<WatchResponsePart | number>();
  #remainingEventCount: number;

  constructor(
    private readonly options: RevisionRelayOptions,
    private readonly dependencies: RevisionRelayDependencies,
  ) {
    this.#remainingEventCount = options.events;
    this.#connection = dependencies.connect((items, deliveryNumber) => this.#receive(items, deliveryNumber));
    this.#connection.create(options.spec, options.revision);
  }

  /** True after `next` has returned the last part. */
  get isDone(): boolean {
    return this.#remainingEventCount === 0 && this.#outputQueue.size === 0;
  }

  /** True while the relay still needs events but has no fan-out to read them from. */
  get isUnserved(): boolean {
    return this.#remainingEventCount > 0 && this.#connection.isUnserved;
  }

  /** Removes and returns the next response part to write, or `undefined` if no part has arrived yet. */
  next(): WatchResponsePart | undefined {
    let queueItem = this.#outputQueue.shift();
    for (; typeof queueItem === "number"; queueItem = this.#outputQueue.shift())
      this.#connection.consumed(queueItem);
    return queueItem;
  }

  /** Closes the relay's stream from the fan-out. Idempotent. */
  close(): void {
    this.#connection.close();
  }

  #receive(items: readonly WatchItem[], deliveryNumber: number): void {
    if (items.length === 0) return;
    for (const item of items) {
      if (this.#remainingEventCount === 0) break;
      if (item.kind === "compacted" || (item.kind === "events" && !this.#queueEvents(item.events))) {
        this.close();
        return this.dependencies.compacted();
      }
    }
    if (this.#remainingEventCount === 0) this.close();
    else this.#outputQueue.push(deliveryNumber);
    this.dependencies.arrived();
  }

  /**
   * Queues the parts for these events. Returns false if the events differ in size from those of the first
   * read.
   */
  #queueEvents(receivedEvents: readonly Uint8Array[]): boolean {
    const { builder } = this.options;
    // A fan-out that has the revision in memory may send later revisions with it.
    const events = receivedEvents.slice(0, this.#remainingEventCount);
    this.#remainingEventCount -= events.length;
    const parts = builder.buildParts(encodeEvents(events, builder.form));
    if (this.#remainingEventCount === 0 ? builder.missingBytes !== 0 : builder.missingBytes <= 0)
      return false;
    for (const part of parts) this.#outputQueue.push(part);
    return true;
  }
}

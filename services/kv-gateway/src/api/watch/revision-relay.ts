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
  readonly spec: WatcherSpec;
  readonly revision: Revision;
  /** The number of events that this watcher got when the revision was read for the first time. */
  readonly events: number;
  readonly builder: RevisionResponseBuilder;
}

export interface RevisionRelayDependencies {
  readonly connect: (consumer: (items: readonly WatchItem[], delivery: number) => void) => WatchConnection;
  /** Called when events have arrived, so that `RevisionRelay.next` may return more parts. */
  readonly arrived: () => void;
  /**
   * Called if a compaction has removed events or previous values since the revision was first read. No
   * callback is called afterwards.
   */
  readonly compacted: () => void;
}

/**
 * Reads a revision that didn't fit into memory a second time, and forwards its events as fast as the client
 * reads them. The first read was needed to learn the total size, because gRPC sends a message's length before
 * the message.
 *
 * The relay opens its own stream from a fan-out. The flow-control window of the client's stream may be full
 * of later events, which are waiting for this revision.
 */
export class RevisionRelay {
  readonly #connection: WatchConnection;
  /**
   * The response parts that wait to be written. After the parts of each delivery from the fan-out comes that
   * delivery's number, which is acknowledged when it is reached.
   */
  readonly #outputQueue = new Deque<WatchResponsePart | number>();
  #remainingEventCount: number;

  constructor(
    private readonly options: RevisionRelayOptions,
    private readonly dependencies: RevisionRelayDependencies,
  ) {
    this.#remainingEventCount = options.events;
    this.#connection = dependencies.connect((items, delivery) => this.#receive(items, delivery));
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
    let next = this.#outputQueue.shift();
    for (; typeof next === "number"; next = this.#outputQueue.shift()) this.#connection.consumed(next);
    return next;
  }

  /** Closes the relay's stream from the fan-out. Idempotent. */
  close(): void {
    this.#connection.close();
  }

  #receive(items: readonly WatchItem[], delivery: number): void {
    if (items.length === 0) return;
    for (const item of items) {
      if (this.#remainingEventCount === 0) break;
      if (item.kind === "compacted" || (item.kind === "events" && !this.#queueEvents(item.events))) {
        this.close();
        return this.dependencies.compacted();
      }
    }
    if (this.#remainingEventCount === 0) this.close();
    else this.#outputQueue.push(delivery);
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

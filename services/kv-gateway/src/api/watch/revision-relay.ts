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
  /** The number of events that the first read found for this watcher. */
  readonly events: number;
  readonly builder: RevisionResponseBuilder;
}

export interface RevisionRelayDependencies {
  readonly connect: (consumer: (items: readonly WatchItem[], delivery: number) => void) => WatchConnection;
  /** Called when `next` may have more parts. */
  readonly arrived: () => void;
  /**
   * Called if a compaction has removed events or previous values since the first reading. Nothing follows.
   */
  readonly compacted: () => void;
}

/**
 * Reads a revision that doesn't fit into memory a second time, and forwards its events as fast as the client
 * reads. The first read has provided the size, which gRPC sends before the response.
 *
 * The relay has a stream of its own, because the window of the client's stream may be full of later events
 * that wait for this revision.
 */
export class RevisionRelay {
  readonly #connection: WatchConnection;
  /**
   * The response parts to write. Those of each delivery are followed by its number, so that it can be
   * acknowledged.
   */
  readonly #waiting = new Deque<WatchResponsePart | number>();
  #missingEvents: number;

  constructor(
    private readonly options: RevisionRelayOptions,
    private readonly dependencies: RevisionRelayDependencies,
  ) {
    this.#missingEvents = options.events;
    this.#connection = dependencies.connect((items, delivery) => this.#receive(items, delivery));
    this.#connection.create(options.spec, options.revision);
  }

  /** True after `next` has returned the last part. */
  get isDone(): boolean {
    return this.#missingEvents === 0 && this.#waiting.size === 0;
  }

  /** True while no fan-out serves the second reading. */
  get isUnserved(): boolean {
    return this.#missingEvents > 0 && this.#connection.isUnserved;
  }

  /** Takes the next part to write. `undefined`: none has arrived. */
  next(): WatchResponsePart | undefined {
    let next = this.#waiting.shift();
    for (; typeof next === "number"; next = this.#waiting.shift()) this.#connection.consumed(next);
    return next;
  }

  /** Idempotent. */
  close(): void {
    this.#connection.close();
  }

  #receive(items: readonly WatchItem[], delivery: number): void {
    if (items.length === 0) return;
    for (const item of items) {
      if (this.#missingEvents === 0) break;
      if (item.kind === "compacted" || (item.kind === "events" && !this.#queueEvents(item.events))) {
        this.close();
        return this.dependencies.compacted();
      }
    }
    if (this.#missingEvents === 0) this.close();
    else this.#waiting.push(delivery);
    this.dependencies.arrived();
  }

  /**
   * Queues the parts for these events. Returns false if the events differ in size from those of the first
   * read.
   */
  #queueEvents(arrived: readonly Uint8Array[]): boolean {
    const { builder } = this.options;
    // A fan-out that has the revision in memory may send later revisions with it.
    const events = arrived.slice(0, this.#missingEvents);
    this.#missingEvents -= events.length;
    const parts = builder.buildParts(encodeEvents(events, builder.form));
    if (this.#missingEvents === 0 ? builder.missingBytes !== 0 : builder.missingBytes <= 0) return false;
    for (const part of parts) this.#waiting.push(part);
    return true;
  }
}

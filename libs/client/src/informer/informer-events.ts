import { binaryString, Deque } from "@quorate/base";
import { handleEach } from "../calls/traces";
import { eventsOf, type Change, type InformerEvent } from "./informer-event";
import { EventReader } from "../calls/event-reader";

export interface InformerEventsOptions {
  /** Changes that may wait one by one. Above it, changes of the same key are joined. */
  readonly pendingMax: number;
}

/**
 * The events for one listener: `for await (const event of informer.events())`.
 *
 * A slow listener delays neither the cache nor other listeners. Up to `pendingMax` changes wait one by one. Above it, the
 * changes of a key are joined to one, so that at most one more change waits for each key.
 */
export class InformerEvents<T>
  implements AsyncIterable<InformerEvent<T>>, AsyncIterator<InformerEvent<T>, undefined>, AsyncDisposable
{
  readonly #changes = new Deque<Change<T>>();
  readonly #joined = new Map<string, Change<T>>();
  /** The remaining events of the last change taken. */
  readonly #events = new Deque<InformerEvent<T>>();
  readonly #reader = new EventReader<InformerEvent<T>>(() => this.#take());

  constructor(
    private readonly options: InformerEventsOptions,
    private readonly dependencies: { readonly ended: (events: InformerEvents<T>) => void },
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Returns the next event. Await each call before the next one. @throws The error that ended the informer, once. */
  next(): Promise<IteratorResult<InformerEvent<T>, undefined>> {
    return this.#reader.next();
  }

  /** Calls `handler` for one event after the other, in the trace of its write. Resolves at the end. If the handler throws, that is the end. */
  forEach(handler: (event: InformerEvent<T>) => unknown): Promise<void>;
  forEach(handler: (event: InformerEvent<T>) => unknown, extra?: unknown): Promise<void> {
    return handleEach(this, handler, extra);
  }

  /** Ends the events. A loop calls it when it is left. */
  return(): Promise<IteratorResult<InformerEvent<T>, undefined>> {
    this.#changes.drain();
    this.#joined.clear();
    this.#events.drain();
    this.finish(undefined);
    return Promise.resolve({ done: true, value: undefined });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  /** Adds a change. Only for the informer. */
  push(change: Change<T>): void {
    if (this.#reader.isEnded) return;
    const isBehind = this.#joined.size > 0 || this.#changes.size >= this.options.pendingMax;
    if (isBehind) this.#join(change);
    else this.#changes.push(change);
    this.#reader.wake();
  }

  /** Ends the events after the waiting ones. Only for the informer. Idempotent. */
  finish(error: Error | undefined): void {
    if (this.#reader.isEnded) return;
    this.#reader.end(error);
    this.dependencies.ended(this);
  }

  #join(change: Change<T>): void {
    const id = binaryString(change.key);
    const before = (this.#joined.get(id) ?? change).before;
    // The key was created and deleted before the listener saw it, so there is no change.
    if (before === undefined && change.after === undefined) this.#joined.delete(id);
    else this.#joined.set(id, { ...change, before });
  }

  #take(): InformerEvent<T> | undefined {
    while (this.#events.size === 0) {
      const change = this.#changes.shift() ?? this.#firstJoined();
      if (change === undefined) return undefined;
      for (const event of eventsOf(change)) this.#events.push(event);
    }
    return this.#events.shift();
  }

  #firstJoined(): Change<T> | undefined {
    for (const [id, change] of this.#joined) {
      this.#joined.delete(id);
      return change;
    }
    return undefined;
  }
}

import { binaryString, Deque } from "@quorate/base";
import { forEachInTrace } from "../calls/traces";
import { toInformerEvents, type Change, type InformerEvent } from "./informer-event";
import { EventReader } from "../calls/event-reader";

export interface InformerEventsOptions {
  /**
   * The maximum number of changes that are buffered individually. Beyond that, changes of the same key are
   * coalesced.
   */
  readonly pendingMax: number;
}

/**
 * The events for one listener: `for await (const event of informer.events())`.
 *
 * A slow listener delays neither the cache nor other listeners. Up to `pendingMax` changes are buffered
 * individually. Beyond that, the changes of a key are coalesced into one, so that at most one more change is
 * buffered for each key.
 */
export class InformerEvents<T>
  implements AsyncIterable<InformerEvent<T>>, AsyncIterator<InformerEvent<T>, undefined>, AsyncDisposable
{
  readonly #bufferedChanges = new Deque<Change<T>>();
  /** The changes that arrived after the buffer was full, merged into one for each key. */
  readonly #coalescedChanges = new Map<string, Change<T>>();
  /**
   * One change may turn into two events. This holds the unread events of the change that was last taken from
   * the buffer.
   */
  readonly #events = new Deque<InformerEvent<T>>();
  readonly #reader = new EventReader<InformerEvent<T>>(() => this.#nextEvent());

  constructor(
    private readonly options: InformerEventsOptions,
    private readonly dependencies: { readonly ended: (events: InformerEvents<T>) => void },
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  /**
   * Returns the next event. Await each call before the next one.
   *
   * @throws The error that ended the informer, once.
   */
  next(): Promise<IteratorResult<InformerEvent<T>, undefined>> {
    return this.#reader.next();
  }

  /**
   * Calls `handler` for each event in turn, in the trace context of the write that caused the event. Resolves
   * when the events end. If the handler throws, the iteration ends.
   */
  forEach(handler: (event: InformerEvent<T>) => unknown): Promise<void>;
  forEach(handler: (event: InformerEvent<T>) => unknown, unexpectedOptions?: unknown): Promise<void> {
    return forEachInTrace(this, handler, unexpectedOptions);
  }

  /** Ends the events. `for await` calls it when the loop exits. */
  return(): Promise<IteratorResult<InformerEvent<T>, undefined>> {
    this.#bufferedChanges.drain();
    this.#coalescedChanges.clear();
    this.#events.drain();
    this.finish(undefined);
    return Promise.resolve({ done: true, value: undefined });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  /** Buffers a change for this listener. Only the informer may call this method. */
  push(change: Change<T>): void {
    if (this.#reader.isEnded) return;
    const isBehind = this.#coalescedChanges.size > 0 || this.#bufferedChanges.size >= this.options.pendingMax;
    if (isBehind) this.#coalesce(change);
    else this.#bufferedChanges.push(change);
    this.#reader.wake();
  }

  /**
   * Ends the iteration once the buffered events have been read. Only the informer may call this method.
   * Idempotent.
   */
  finish(error: Error | undefined): void {
    if (this.#reader.isEnded) return;
    this.#reader.end(error);
    this.dependencies.ended(this);
  }

  #coalesce(change: Change<T>): void {
    const binaryKey = binaryString(change.key);
    const before = (this.#coalescedChanges.get(binaryKey) ?? change).before;
    // The key was created and deleted before the listener saw it, so there is no change.
    if (before === undefined && change.after === undefined) this.#coalescedChanges.delete(binaryKey);
    else this.#coalescedChanges.set(binaryKey, { ...change, before });
  }

  #nextEvent(): InformerEvent<T> | undefined {
    while (this.#events.size === 0) {
      const change = this.#bufferedChanges.shift() ?? this.#shiftCoalesced();
      if (change === undefined) return undefined;
      for (const event of toInformerEvents(change)) this.#events.push(event);
    }
    return this.#events.shift();
  }

  #shiftCoalesced(): Change<T> | undefined {
    for (const [binaryKey, change] of this.#coalescedChanges) {
      this.#coalescedChanges.delete(binaryKey);
      return change;
    }
    return undefined;
  }
}

import { Deque, EMPTY_BYTES, pushAll } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { decodeMessage, mvccpb, type RevisionTraces } from "@quorate/protocol";
import type { WatchItem } from "@quorate/watch";
import type { WatchStream } from "../calls/client-transport";
import { forEachInTrace, type Traced } from "../calls/traces";
import type { Bytes } from "../values/bytes";
import { isTemporary, retryWithBackoff, type RetryOptions } from "../calls/retry-with-backoff";
import { invalidArgument, QuorateError } from "../errors";
import { toKeyRange, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import type { KeySpace } from "../kv/key-space";
import { toKeyValue } from "../values/results";
import { newWatchConnection, NO_STREAM, type WatchPorts } from "./new-watch-connection";
import type { StartingWatch } from "./starting-watches";
import { JsonError } from "../json";
import { EventReader } from "../calls/event-reader";
import { READ_ADVICE } from "../kv/requests";
import {
  BOOLEAN,
  callback,
  CallDeclaration,
  oneOf,
  REVISION,
  SIGNAL,
  type OptionsOf,
} from "../calls/options";

/** One range, or several that don't overlap. A string or bytes mean exactly this key. */
export type WatchedRanges = Bytes | KeyRange | readonly (Bytes | KeyRange)[];

export const WATCH_OPTIONS = {
  /**
   * The first revision to watch, such as that of a `range` plus one, or the `resumeRevision` of an event. A
   * revision beyond the store's next one is rejected. Default: new events, which include all later writes of
   * this client.
   */
  fromRevision: REVISION,
  /** Adds the previous key-value to each event. */
  previous: BOOLEAN,
  /** Leaves out all puts or all deletes. */
  without: oneOf("puts", "deletes"),
  /** Called when no server has served the watch for some seconds. It keeps retrying, and misses no event. */
  onInterrupted: callback<() => void>(),
  /** Ends the watch without an error. */
  signal: SIGNAL,
};
export type WatchOptions = OptionsOf<typeof WATCH_OPTIONS>;
const WATCH = new CallDeclaration("watch", WATCH_OPTIONS, READ_ADVICE);

/** A change of one key. The events of a transaction come one after the other and have the same revision. */
export interface WatchEvent extends Traced {
  readonly type: "put" | "delete";
  readonly revision: number;
  /**
   * The `fromRevision` that misses nothing after this event. In the middle of a transaction, it repeats that
   * transaction's events.
   */
  readonly resumeRevision: number;
  /** The new key-value. For a deleted key, only `key` and `modRevision` are set. */
  readonly keyValue: KeyValue;
  /** True if the key didn't exist before. */
  readonly isNew: boolean;
  /** The previous key-value, if requested. `undefined` if there was none or if it was compacted. */
  readonly previous: KeyValue | undefined;
}

/**
 * The next events were compacted, or the store was restored from a backup. Read the keys again and watch from
 * that revision.
 */
export class WatchCompactedError extends JsonError {
  override readonly name = "WatchCompactedError";
  readonly code = "compacted";
  /** The same name as in the error of a read at a compacted revision. */
  readonly failure = "compacted";

  /**
   * Set if the store was restored or replaced. Events that the watch has delivered may be undone, and
   * revisions may have gone back.
   */
  declare readonly isRestored?: true;

  /**
   * @param compactRevision The oldest revision that can be watched. After a restore, the next one of the new
   *   store.
   */
  constructor(
    readonly compactRevision: number,
    isRestored = false,
  ) {
    super(
      isRestored
        ? `Cannot watch: the store was restored or replaced, and its history goes on at revision ${compactRevision}`
        : `Cannot watch: the history before revision ${compactRevision} has been compacted`,
    );
    if (isRestored) this.isRestored = true;
  }
}

export interface WatchDependencies extends WatchPorts {
  /** Called once when the watch has ended, possibly during its construction. */
  readonly ended: (watch: AsyncDisposable) => void;
}

interface Delivery {
  readonly number: number;
  readonly events: readonly Uint8Array[];
  readonly traces: RevisionTraces | undefined;
  /** False if more events of the last revision may follow. */
  readonly isComplete: boolean;
  /** The index of the next event to return. */
  next: number;
  /** The event at `next`, if it is decoded already. */
  lookahead?: WatchEvent | undefined;
}

/**
 * The events of a watch: `for await (const event of watch)`. Only one loop can use it. Every event comes once
 * and in order, also after lost connections. While the loop is busy, 1 MiB of events waits here and the rest
 * in the store.
 */
export class Watch
  implements AsyncIterable<WatchEvent>, AsyncIterator<WatchEvent, undefined>, AsyncDisposable
{
  /**
   * Resolves when the watch is active, with the last revision before it. It never resolves if the watch ends
   * earlier, and rejects if it couldn't begin.
   */
  readonly started: Promise<number>;
  #connection: WatchStream;
  /** Set for a watch of new events until its first revision is known. */
  #starting: WatchRequest | undefined;
  #hasEvents = false;
  readonly #settled = Promise.withResolvers<void>();
  readonly #deliveries = new Deque<Delivery>();
  readonly #started = Promise.withResolvers<number>();
  readonly #reader = new EventReader<WatchEvent>(() => this.#nextEvent());

  constructor(
    ranges: WatchedRanges,
    private readonly options: WatchOptions,
    private readonly dependencies: WatchDependencies,
  ) {
    this.started = this.#started.promise;
    this.started.catch(() => undefined); // a caller may wait only for the events
    let request: WatchRequest;
    try {
      dependencies.mustBeOpen();
      request = watchRequest(ranges, options);
      this.#connection = this.#connect(request);
    } catch (error) {
      // Like every other failure, this one is thrown where the caller awaits the watch.
      this.#connection = NO_STREAM;
      this.#reader.end(error as Error);
      this.#started.reject(error);
      return;
    }
    if (request.next === 0) this.#starting = request;
    else void this.#rejectFutureRevision(request.next);
    options.signal?.addEventListener("abort", this.#abort, { once: true });
    if (options.signal?.aborted === true) this.#abort();
  }

  /** @internal Set while the first revision isn't known. */
  get starting(): StartingWatch | undefined {
    return (
      this.#starting && {
        settled: this.#settled.promise,
        beginAfter: (revision) => this.#beginAfter(revision),
      }
    );
  }

  /** True after the watch has ended. Events may still wait. */
  get isEnded(): boolean {
    return this.#reader.isEnded;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /**
   * Returns the next event. Await each call before the next one.
   *
   * @throws {WatchCompactedError}
   */
  next(): Promise<IteratorResult<WatchEvent, undefined>> {
    return this.#reader.next();
  }

  /**
   * Calls `handler` for one event after the other, in the trace of the event's write. Resolves when the watch
   * ends. If the handler throws, the watch ends.
   */
  forEach(handler: (event: WatchEvent) => unknown): Promise<void>;
  forEach(handler: (event: WatchEvent) => unknown, extra?: unknown): Promise<void> {
    return forEachInTrace(this, handler, extra);
  }

  /** Ends the watch. `for await` calls it when the loop exits. */
  return(): Promise<IteratorResult<WatchEvent, undefined>> {
    this.#finish(this.dependencies.failure?.());
    this.#deliveries.drain();
    return Promise.resolve({ done: true, value: undefined });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  readonly #abort = (): void => void this.return();

  #connect({ ranges, next }: WatchRequest): WatchStream {
    const { options, dependencies } = this;
    const connection = newWatchConnection(dependencies, {
      receive: (items, delivery, traces) => this.#receive(items, delivery, traces),
      failed: (error) => this.#finish(error),
      restored: (revision) => this.#finish(new WatchCompactedError(revision + 1, true)),
      interrupted: options.onInterrupted,
    });
    const filters = {
      prevKv: options.previous ?? false,
      noPut: options.without === "puts",
      noDelete: options.without === "deletes",
    };
    for (const [index, { start, end }] of ranges.map((range) => dependencies.keys.range(range)).entries()) {
      // Separate watchers would catch up one after the other, and so out of order.
      const mergeWithNext = index < ranges.length - 1;
      connection.create({ range: { key: start, rangeEnd: end }, ...filters, mergeWithNext }, next);
    }
    return connection;
  }

  /**
   * Fails the watch if it starts at a future revision. It would otherwise deliver nothing, and skip all
   * changes before that revision. A fan-out may lag, so the leader is asked.
   */
  async #rejectFutureRevision(next: number): Promise<void> {
    const { store, clock } = this.dependencies;
    if (store === undefined || next <= (store.last?.revision ?? 1) + 1) return;
    const shouldRetry = (error: unknown): boolean => !this.isEnded && !this.#hasEvents && isTemporary(error);
    // The watch itself reports an outage.
    const retryOptions: RetryOptions = { clock, shouldRetry, retryForMs: Number.MAX_SAFE_INTEGER };
    const revision = await retryWithBackoff(() => store.revision(), retryOptions).catch(() => Infinity);
    if (next <= revision + 1) return;
    const message = `Cannot watch from revision ${next}: it is a future revision, and the store is at ${revision}. Read the keys, and watch from the revision of that read plus one`;
    this.#finish(new QuorateError("OUT_OF_RANGE", message, "definite", { failure: "future-revision" }));
  }

  /** Restarts the watch after a revision. No event has arrived yet, so the stream can be replaced. */
  #beginAfter(revision: number): void {
    const request = this.#starting;
    if (request === undefined) return;
    this.#settle();
    this.#connection.close();
    this.#deliveries.drain();
    this.#connection = this.#connect({ ...request, next: (revision + 1) as Revision });
  }

  #settle(): void {
    this.#starting = undefined;
    this.#settled.resolve();
  }

  #receive(items: readonly WatchItem[], delivery: number, traces: RevisionTraces | undefined): void {
    const events: Uint8Array[] = [];
    let compacted: number | undefined;
    let isComplete = true;
    for (const item of items) {
      if (item.kind === "created") {
        this.#started.resolve(item.next - 1);
        this.#settle();
      } else if (item.kind === "events") {
        pushAll(events, item.events);
        isComplete = item.nextSub === undefined;
        this.#hasEvents = true;
      } else if (item.kind === "compacted") compacted = item.compactRevision;
    }
    this.#deliveries.push({ number: delivery, events, traces, isComplete, next: 0 });
    this.#reader.wake();
    this.#ackConsumedDeliveries();
    if (compacted !== undefined) this.#finish(new WatchCompactedError(compacted));
  }

  /** Takes the next waiting event, and acknowledges a delivery after its last one. */
  #nextEvent(): WatchEvent | undefined {
    this.#ackConsumedDeliveries();
    const delivery = this.#deliveries.peek();
    if (delivery === undefined) return undefined;
    const { keys } = this.dependencies;
    const event = delivery.lookahead ?? decodeWatchEvent(delivery.events[delivery.next]!, keys);
    delivery.next += 1;
    const following = delivery.events[delivery.next];
    delivery.lookahead = following && decodeWatchEvent(following, keys);
    const isLast =
      delivery.lookahead === undefined ? delivery.isComplete : delivery.lookahead.revision > event.revision;
    if (isLast) (event as { resumeRevision: number }).resumeRevision += 1;
    const traceparent = delivery.traces?.get(event.revision);
    return traceparent === undefined ? event : Object.assign(event, { traceparent });
  }

  #ackConsumedDeliveries(): void {
    for (let first = this.#deliveries.peek(); first !== undefined; first = this.#deliveries.peek()) {
      if (first.next < first.events.length) return;
      this.#connection.consumed(first.number);
      this.#deliveries.shift();
    }
  }

  #finish(error: Error | undefined): void {
    if (this.#reader.isEnded) return;
    this.#reader.end(error);
    this.#settle();
    if (error !== undefined) this.#started.reject(error);
    this.#connection.close();
    this.dependencies.ended(this);
    this.options.signal?.removeEventListener("abort", this.#abort);
  }
}

interface WatchRequest {
  readonly ranges: readonly KeyRange[];
  readonly next: Revision;
}

function watchRequest(ranges: WatchedRanges, options: WatchOptions): WatchRequest {
  WATCH.check(options);
  const list: readonly (Bytes | KeyRange)[] = Array.isArray(ranges) ? ranges : [ranges as Bytes | KeyRange];
  if (list.length === 0)
    throw invalidArgument("Cannot watch an empty list of ranges: it would never deliver");
  const next = (options.fromRevision ?? 0) as Revision;
  return { ranges: list.map(toKeyRange), next };
}

export function decodeWatchEvent(bytes: Uint8Array, keys: KeySpace): WatchEvent {
  return toWatchEvent(keys.answer(decodeMessage("Event", mvccpb.Event, bytes)));
}

export function toWatchEvent({ type, kv, prevKv }: mvccpb.Event.$Properties): WatchEvent {
  const keyValue = toKeyValue(kv ?? { key: EMPTY_BYTES });
  return {
    type: type === mvccpb.Event.EventType.DELETE ? "delete" : "put",
    revision: keyValue.modRevision,
    resumeRevision: keyValue.modRevision,
    keyValue,
    isNew: keyValue.createRevision === keyValue.modRevision,
    previous: prevKv == null ? undefined : toKeyValue(prevKv),
  };
}

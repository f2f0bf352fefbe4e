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

/**
 * The keys to watch: one range, or several ranges that don't overlap. A string or a byte array stands for a
 * single key.
 */
export type WatchedRanges = Bytes | KeyRange | readonly (Bytes | KeyRange)[];

export const WATCH_OPTIONS = {
  /**
   * The first revision to watch, such as the revision of a `range` result plus one, or an event's
   * `resumeRevision`. A revision beyond the store's next one is rejected. By default the watch delivers only
   * new events, including those of all later writes of this client.
   */
  fromRevision: REVISION,
  /** Adds the previous key-value to each event. */
  previous: BOOLEAN,
  /** Leaves out all puts or all deletes. */
  without: oneOf("puts", "deletes"),
  /**
   * Called when no server has served the watch for some seconds. The watch keeps reconnecting, and misses no
   * event.
   */
  onInterrupted: callback<() => void>(),
  /** Ends the watch without an error. */
  signal: SIGNAL,
};
export type WatchOptions = OptionsOf<typeof WATCH_OPTIONS>;
/** Validates the options of `watch`. */
const WATCH_CALL = new CallDeclaration("watch", WATCH_OPTIONS, READ_ADVICE);

/** A change of one key. The events of a transaction come one after the other and have the same revision. */
export interface WatchEvent extends Traced {
  readonly type: "put" | "delete";
  readonly revision: number;
  /**
   * The value to pass as `fromRevision` to resume after this event without missing any event. If this event
   * is not the last of its transaction, the resumed watch repeats the transaction's events.
   */
  readonly resumeRevision: number;
  /** The new key-value. For a deleted key, only `key` and `modRevision` are set. */
  readonly keyValue: KeyValue;
  /** True if the key didn't exist before. */
  readonly isNew: boolean;
  /**
   * The previous key-value, if the option `previous` is set. `undefined` if the key didn't exist before, or
   * if its previous version was compacted.
   */
  readonly previous: KeyValue | undefined;
}

/**
 * The watch can't continue, because its next events were compacted or the store was restored from a backup.
 * Read the keys again, and watch from the revision of that read.
 */
export class WatchCompactedError extends JsonError {
  override readonly name = "WatchCompactedError";
  readonly code = "compacted";
  /**
   * Identifies the kind of failure. A read at a compacted revision has the same value in its error's
   * `failure`.
   */
  readonly failure = "compacted";

  /**
   * Set if the store was restored or replaced. Events that the watch has delivered may be undone. The
   * revision normally jumps ahead, but it can go back, as after a restore with `--keep-revisions`.
   */
  declare readonly isRestored?: true;

  /**
   * @param compactRevision The oldest revision that can be watched. After a restore, this is the next
   *   revision of the restored store.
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
  /** Called once when the watch has ended. This may happen while the watch's constructor still runs. */
  readonly ended: (watch: AsyncDisposable) => void;
}

/**
 * A batch of encoded watch events that a fan-out sent in one message. The client acknowledges the batch by
 * its `number`.
 */
interface EventBatch {
  readonly number: number;
  readonly events: readonly Uint8Array[];
  /** The trace contexts of the writes that caused the events, by revision. */
  readonly traces: RevisionTraces | undefined;
  /** False if more events of the last revision may follow. */
  readonly isComplete: boolean;
  /** The index of the next event to return. */
  next: number;
  /** The event at `next`, if that event is decoded already. */
  lookahead?: WatchEvent | undefined;
}

/**
 * The events of a watch: `for await (const event of watch)`. Only one loop can iterate over a watch. Every
 * event comes once and in order, even after a lost connection. While the loop is busy, the client buffers up
 * to 1 MiB of events, and later events wait in the store.
 */
export class Watch
  implements AsyncIterable<WatchEvent>, AsyncIterator<WatchEvent, undefined>, AsyncDisposable
{
  /**
   * Resolves when the watch is active, with the last revision before the watch's start. Rejects if the watch
   * couldn't start, and never resolves if the watch is ended before it starts.
   */
  readonly started: Promise<number>;
  #connection: WatchStream;
  /**
   * The request of a watch that has no `fromRevision`. Set only until the watch's first revision is known.
   */
  #startingRequest: WatchRequest | undefined;
  #hasReceivedEvents = false;
  readonly #startedOrEnded = Promise.withResolvers<void>();
  readonly #bufferedBatches = new Deque<EventBatch>();
  readonly #startedResolvers = Promise.withResolvers<number>();
  readonly #reader = new EventReader<WatchEvent>(() => this.#nextEvent());

  constructor(
    ranges: WatchedRanges,
    private readonly options: WatchOptions,
    private readonly dependencies: WatchDependencies,
  ) {
    this.started = this.#startedResolvers.promise;
    this.started.catch(() => undefined); // avoids an unhandled rejection if the caller awaits only the events
    let request: WatchRequest;
    try {
      dependencies.mustBeOpen();
      request = toWatchRequest(ranges, options);
      this.#connection = this.#connect(request);
    } catch (error) {
      // The constructor doesn't throw. Like every other failure, this error is thrown where the caller awaits
      // the watch.
      this.#connection = NO_STREAM;
      this.#reader.end(error as Error);
      this.#startedResolvers.reject(error);
      return;
    }
    if (request.next === 0) this.#startingRequest = request;
    else void this.#rejectFutureRevision(request.next);
    options.signal?.addEventListener("abort", this.#abort, { once: true });
    if (options.signal?.aborted === true) this.#abort();
  }

  /**
   * @internal A handle to set the watch's start revision, or `undefined` once the start revision is known.
   */
  get starting(): StartingWatch | undefined {
    return (
      this.#startingRequest && {
        settled: this.#startedOrEnded.promise,
        beginAfter: (revision) => this.#beginAfter(revision),
      }
    );
  }

  /** True after the watch has ended. Buffered events may still be unread. */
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
   * Calls `handler` for each event in turn, within the trace of the write that caused the event. Resolves
   * when the watch ends. If the handler throws, the watch ends.
   */
  forEach(handler: (event: WatchEvent) => unknown): Promise<void>;
  forEach(handler: (event: WatchEvent) => unknown, unexpectedOptions?: unknown): Promise<void> {
    return forEachInTrace(this, handler, unexpectedOptions);
  }

  /** Ends the watch. `for await` calls it when the loop exits. */
  return(): Promise<IteratorResult<WatchEvent, undefined>> {
    this.#finish(this.dependencies.failure?.());
    this.#bufferedBatches.drain();
    return Promise.resolve({ done: true, value: undefined });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  readonly #abort = (): void => void this.return();

  #connect({ ranges, next: startRevision }: WatchRequest): WatchStream {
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
      // The ranges are merged into one watcher. Separate watchers would replay past events one range after
      // the other, and so out of revision order.
      const mergeWithNext = index < ranges.length - 1;
      connection.create({ range: { key: start, rangeEnd: end }, ...filters, mergeWithNext }, startRevision);
    }
    return connection;
  }

  /**
   * Fails the watch if its start revision is in the future. Such a watch would silently skip all changes
   * before that revision. The current revision is read from the leader, because a fan-out may lag.
   */
  async #rejectFutureRevision(startRevision: number): Promise<void> {
    const { store, clock } = this.dependencies;
    if (store === undefined || startRevision <= (store.last?.revision ?? 1) + 1) return;
    const shouldRetry = (error: unknown): boolean =>
      !this.isEnded && !this.#hasReceivedEvents && isTemporary(error);
    // The read is retried without a time limit, because the watch stream already reports outages.
    const retryOptions: RetryOptions = { clock, shouldRetry, retryForMs: Number.MAX_SAFE_INTEGER };
    const revision = await retryWithBackoff(() => store.revision(), retryOptions).catch(() => Infinity);
    if (startRevision <= revision + 1) return;
    const message = `Cannot watch from revision ${startRevision}: it is a future revision, and the store is at ${revision}. Read the keys, and watch from the revision of that read plus one`;
    this.#finish(new QuorateError("OUT_OF_RANGE", message, "definite", { failure: "future-revision" }));
  }

  /** Restarts the watch after a revision. No event has arrived yet, so the stream can be replaced. */
  #beginAfter(revision: number): void {
    const request = this.#startingRequest;
    if (request === undefined) return;
    this.#markStartedOrEnded();
    this.#connection.close();
    this.#bufferedBatches.drain();
    this.#connection = this.#connect({ ...request, next: (revision + 1) as Revision });
  }

  #markStartedOrEnded(): void {
    this.#startingRequest = undefined;
    this.#startedOrEnded.resolve();
  }

  #receive(items: readonly WatchItem[], batchNumber: number, traces: RevisionTraces | undefined): void {
    const events: Uint8Array[] = [];
    let compactRevision: number | undefined;
    let isLastRevisionComplete = true;
    for (const item of items) {
      if (item.kind === "created") {
        this.#startedResolvers.resolve(item.next - 1);
        this.#markStartedOrEnded();
      } else if (item.kind === "events") {
        pushAll(events, item.events);
        isLastRevisionComplete = item.nextSub === undefined;
        this.#hasReceivedEvents = true;
      } else if (item.kind === "compacted") compactRevision = item.compactRevision;
    }
    this.#bufferedBatches.push({
      number: batchNumber,
      events,
      traces,
      isComplete: isLastRevisionComplete,
      next: 0,
    });
    this.#reader.wake();
    this.#ackConsumedBatches();
    if (compactRevision !== undefined) this.#finish(new WatchCompactedError(compactRevision));
  }

  /**
   * Returns the next buffered event. A batch is acknowledged to the fan-out after all its events have been
   * returned.
   */
  #nextEvent(): WatchEvent | undefined {
    this.#ackConsumedBatches();
    const batch = this.#bufferedBatches.peek();
    if (batch === undefined) return undefined;
    const { keys } = this.dependencies;
    const event = batch.lookahead ?? decodeWatchEvent(batch.events[batch.next]!, keys);
    batch.next += 1;
    const nextEncodedEvent = batch.events[batch.next];
    batch.lookahead = nextEncodedEvent && decodeWatchEvent(nextEncodedEvent, keys);
    const isLastOfRevision =
      batch.lookahead === undefined ? batch.isComplete : batch.lookahead.revision > event.revision;
    if (isLastOfRevision) (event as { resumeRevision: number }).resumeRevision += 1;
    const traceparent = batch.traces?.get(event.revision);
    return traceparent === undefined ? event : Object.assign(event, { traceparent });
  }

  #ackConsumedBatches(): void {
    for (
      let oldestBatch = this.#bufferedBatches.peek();
      oldestBatch !== undefined;
      oldestBatch = this.#bufferedBatches.peek()
    ) {
      if (oldestBatch.next < oldestBatch.events.length) return;
      this.#connection.consumed(oldestBatch.number);
      this.#bufferedBatches.shift();
    }
  }

  #finish(error: Error | undefined): void {
    if (this.#reader.isEnded) return;
    this.#reader.end(error);
    this.#markStartedOrEnded();
    if (error !== undefined) this.#startedResolvers.reject(error);
    this.#connection.close();
    this.dependencies.ended(this);
    this.options.signal?.removeEventListener("abort", this.#abort);
  }
}

interface WatchRequest {
  readonly ranges: readonly KeyRange[];
  /** The first revision to watch. 0 means only new events. */
  readonly next: Revision;
}

function toWatchRequest(ranges: WatchedRanges, options: WatchOptions): WatchRequest {
  WATCH_CALL.check(options);
  const rangeList: readonly (Bytes | KeyRange)[] = Array.isArray(ranges)
    ? ranges
    : [ranges as Bytes | KeyRange];
  if (rangeList.length === 0)
    throw invalidArgument("Cannot watch an empty list of ranges: it would never deliver");
  const startRevision = (options.fromRevision ?? 0) as Revision;
  return { ranges: rangeList.map(toKeyRange), next: startRevision };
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

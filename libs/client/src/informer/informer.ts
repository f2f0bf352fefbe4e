import { assertNever, type Timer } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { RevisionTraces } from "@quorate/protocol";
import type { WatcherNumber, WatchItem } from "@quorate/watch";
import type { WatchStream } from "../calls/client-transport";
import { QuorateError } from "../errors";
import { toBytes, type Bytes } from "../values/bytes";
import { everyKey, toKeyRange, type KeyRange } from "../values/key-range";
import { rangePages, type RangeCall } from "../kv/range-pages";
import { requireWholeNumber } from "../values/whole-number";
import { withDeadline } from "../calls/abort";
import { newWatchConnection, NO_STREAM, type WatchPorts } from "../watch/new-watch-connection";
import { decodeWatchEvent } from "../watch/watch";
import { InformerCache, type Decode } from "./informer-cache";
import type { AnyEntry, InformerEntry, InvalidEntry } from "./informer-entry";
import type { Change } from "./informer-event";
import { InformerEvents } from "./informer-events";
import { listWithRetries } from "./list-with-retries";
import { RevisionWaiters } from "./revision-waiters";
import { JsonError } from "../json";
import { READ_ADVICE } from "../kv/requests";
import { WAIT_OPTIONS, type WaitOptions } from "../calls/wait-options";
import {
  POSITIVE_INTEGER,
  callback,
  CallDeclaration,
  required,
  SIGNAL,
  rejectOptions,
  type OptionsOf,
} from "../calls/options";

const DECODE_OPTION = {
  ...callback<Decode<unknown>>(),
  mustBe: "a function, such as (keyValue) => keyValue.json()",
};

export const INFORMER_OPTIONS = {
  decode: required(DECODE_OPTION),
  /**
   * The page size for reading the range, in keys. Default: 500. The page size is halved after each timeout,
   * down to 16.
   */
  pageKeys: POSITIVE_INTEGER,
  /**
   * The maximum number of keys to cache. If the range has more, the informer ends with
   * {@link InformerFullError}. Default: 1,000,000.
   */
  keysMax: POSITIVE_INTEGER,
  /**
   * The maximum number of changes that are buffered individually for a listener. Beyond that, changes of the
   * same key are coalesced. Default: 10,000.
   */
  pendingMax: POSITIVE_INTEGER,
  /** Ends the informer as `close` does. */
  signal: SIGNAL,
};
export type InformerOptions<T> = {
  /** Decodes the value of a key. If it throws, only that key becomes invalid, see {@link InformerEvent}. */
  readonly decode: Decode<T>;
} & Omit<OptionsOf<typeof INFORMER_OPTIONS>, "decode">;
const INFORMER_CALL = new CallDeclaration("informer", INFORMER_OPTIONS, READ_ADVICE);
const checkEventsOptions = rejectOptions("informer.events", { signal: "Give it to informer." });
const WAIT_FOR_CALL = new CallDeclaration("waitFor", WAIT_OPTIONS);

/** The range holds more keys than the informer may cache. */
export class InformerFullError extends JsonError {
  override readonly name = "InformerFullError";
  readonly code = "full";

  constructor(readonly keysMax: number) {
    super(`Cannot cache the range: it holds more than ${keysMax} keys`);
  }
}

export interface InformerDependencies extends WatchPorts {
  readonly range: RangeCall;
  /** Called once when the informer has ended, possibly during its construction. */
  readonly ended: (informer: AsyncDisposable) => void;
}

const DEFAULT_PAGE_KEYS = 500;
const DEFAULT_KEYS_MAX = 1_000_000;
const DEFAULT_PENDING_MAX = 10_000;
/** The interval of progress requests while a caller waits for a revision. */
const PROGRESS_INTERVAL_MS = 100;

/**
 * Caches the decoded keys of a range and keeps them up to date. It reads the range once and then watches it.
 * If the history that the watch needs was compacted, or the store was restored from a backup, it reads the
 * range again.
 *
 * Guarantees:
 *
 * 1. The cache is the exact state of the range at `revision`, which falls only after a restore. A transaction
 *    becomes visible as a whole.
 * 2. A listener first gets an `added` event for each cached key, then every change once, in order for each
 *    key.
 * 3. Changes found by reading the range again are normal events. A key that was created and deleted in
 *    between has none.
 * 4. Neither a slow listener nor an invalid value delays the cache.
 * 5. A read throws FAILED_PRECONDITION until `synced` has resolved. After a failure, it throws that error.
 *
 * Memory: the decoded keys, twice while the range is read again; 1 MiB of events; for each listener up to
 * `pendingMax` changes plus one for each key.
 */
export class Informer<T> implements AsyncDisposable {
  /** Resolves when the range was read for the first time. Rejects if the informer ends before. */
  readonly synced: Promise<void>;
  readonly #synced = Promise.withResolvers<void>();
  readonly #watchedRange: KeyRange;
  readonly #cache: InformerCache<T>;
  #connection: WatchStream;
  readonly #revisionWaiters = new RevisionWaiters();
  readonly #listeners = new Set<InformerEvents<T>>();
  readonly #closeController = new AbortController();
  #watcher: WatcherNumber | undefined;
  /** The events of a revision that has not fully arrived yet. */
  #pendingEvents: Uint8Array[] = [];
  /** The trace contexts of the pending events. */
  #traces: RevisionTraces | undefined;
  #revision = 0;
  /** True once the range has been read. In contrast to the revision, a restore doesn't reset it. */
  #isSynced = false;
  /**
   * Counts how often the store was restored from a backup. If a read of the range started before a restore,
   * its result is discarded.
   */
  #restoreCount = 0;
  #progressTimer: Timer | undefined;
  /** The error that ended the informer, if it wasn't closed. */
  #failure: Error | undefined;

  constructor(
    watchedKeyOrRange: Bytes | KeyRange,
    private readonly options: InformerOptions<T>,
    private readonly dependencies: InformerDependencies,
  ) {
    this.synced = this.#synced.promise;
    this.synced.catch(() => undefined); // Avoids an unhandled rejection if the caller never awaits `synced`.
    this.#cache = new InformerCache(options?.decode);
    try {
      dependencies.mustBeOpen();
      INFORMER_CALL.check(options);
      this.#watchedRange = toKeyRange(watchedKeyOrRange);
      this.#connection = this.#connect();
    } catch (error) {
      // The constructor doesn't throw. Like every other failure, this error is thrown where the caller awaits
      // the informer.
      this.#watchedRange = everyKey();
      this.#connection = NO_STREAM;
      this.#finish(error as Error);
      return;
    }
    options.signal?.addEventListener("abort", this.#onAbort, { once: true });
    if (options.signal?.aborted === true) this.#onAbort();
    else void this.#list();
  }

  /** True after the informer has ended. */
  get isEnded(): boolean {
    return this.#closeController.signal.aborted;
  }

  /**
   * The revision of the cached state. The revision is 0 until the range has been read, and again after a
   * restore until the range has been read again.
   */
  get revision(): number {
    return this.#revision;
  }

  /** The number of keys, including invalid ones. */
  get size(): number {
    return this.#checkedCache.size;
  }

  /** Returns `undefined` if the key doesn't exist or is invalid. */
  get(key: Bytes): InformerEntry<T> | undefined {
    const entry = this.look(key);
    return entry?.isValid === true ? entry : undefined;
  }

  /** Like {@link get}, but also returns invalid keys. */
  look(key: Bytes): InformerEntry<T> | InvalidEntry | undefined {
    return this.#checkedCache.get(toBytes(key, "key"));
  }

  /** Yields the valid keys in any order. Changes during the iteration may be visible or not. */
  *entries(): IterableIterator<InformerEntry<T>> {
    for (const entry of this.#checkedCache.values()) if (entry.isValid) yield entry;
  }

  /** Yields the keys whose value couldn't be decoded. */
  *invalid(): IterableIterator<InvalidEntry> {
    for (const entry of this.#checkedCache.values()) if (!entry.isValid) yield entry;
  }

  /**
   * Starts a listener, which first gets an `added` event for each cached key. There may be any number of
   * listeners.
   */
  events(): InformerEvents<T>;
  events(unexpectedOptions?: unknown): InformerEvents<T> {
    checkEventsOptions(unexpectedOptions);
    const listener = new InformerEvents<T>(
      { pendingMax: this.options.pendingMax ?? DEFAULT_PENDING_MAX },
      { ended: (events) => void this.#listeners.delete(events) },
    );
    for (const entry of this.#failure === undefined ? this.#cache.values() : []) {
      listener.push({ key: entry.key, before: undefined, after: entry, revision: entry.modRevision });
    }
    if (this.isEnded) listener.finish(this.#failure);
    else this.#listeners.add(listener);
    return listener;
  }

  /**
   * Waits until the cache includes `revision`, such as the revision of a write just made. The write may be to
   * any key. The wait takes about as long as the delivery of an event. Only `signal` and `timeoutMs` limit
   * the wait, even for a revision that doesn't exist yet.
   *
   * @throws The signal's reason, or the error that ended the informer.
   */
  async waitFor(revision: number, options: WaitOptions = {}): Promise<void> {
    requireWholeNumber("revision", revision);
    WAIT_FOR_CALL.check(options);
    if (this.#failure !== undefined) throw this.#failure;
    if (revision <= this.#revision) return;
    if (this.isEnded) throw closedError();
    return withDeadline(options, this.dependencies, (signal) => {
      const revisionReached = this.#revisionWaiters.wait(revision, signal);
      if (this.#progressTimer === undefined) this.#requestProgress();
      return revisionReached;
    });
  }

  /** Ends the informer and all loops over its events. The cache stays readable. Idempotent. */
  close(): Promise<void> {
    this.#finish(this.dependencies.failure?.());
    return Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  readonly #onAbort = (): void => void this.close();

  /** The cache, for reads. Throws if it is stale after a failure, or not filled yet. */
  get #checkedCache(): InformerCache<T> {
    if (this.#failure !== undefined) throw this.#failure;
    if (!this.#isSynced)
      throw new QuorateError(
        "FAILED_PRECONDITION",
        "Cannot read the informer: it hasn't listed its range yet. Await informer.synced first",
        "definite",
      );
    return this.#cache;
  }

  get #keysMax(): number {
    return this.options.keysMax ?? DEFAULT_KEYS_MAX;
  }

  #connect(): WatchStream {
    return newWatchConnection(this.dependencies, {
      receive: (items, delivery, traces) => this.#receive(items, delivery, traces),
      failed: (error) => this.#finish(error),
      restored: () => {
        this.#restoreCount += 1;
        this.#revision = 0;
        this.#cache.markRestored();
        this.#connection = this.#connect();
        this.#relist();
      },
    });
  }

  #relist(): void {
    this.#watcher = undefined;
    this.#pendingEvents = [];
    void this.#list();
  }

  async #list(): Promise<void> {
    const restoreCountAtStart = this.#restoreCount;
    const { pageKeys = DEFAULT_PAGE_KEYS } = this.options;
    const { clock } = this.dependencies;
    const { signal } = this.#closeController;
    try {
      await listWithRetries((currentPageKeys) => this.#listOnce(currentPageKeys, restoreCountAtStart), {
        pageKeys,
        clock,
        signal,
      });
    } catch (error) {
      this.#finish(error as Error);
    }
  }

  async #listOnce(pageKeys: number, restoreCountAtStart: number): Promise<void> {
    const { signal } = this.#closeController;
    const keysMax = this.#keysMax;
    const listedEntries = new Map<string, AnyEntry<T>>();
    let revision = 0;
    for await (const page of rangePages(this.#watchedRange, { pageKeys, signal }, this.dependencies.range)) {
      ({ revision } = page);
      this.#cache.collect(page.keyValues, listedEntries);
      if (listedEntries.size > keysMax) throw new InformerFullError(keysMax);
    }
    if (this.isEnded || restoreCountAtStart !== this.#restoreCount) return;
    this.#notify(this.#cache.replace(listedEntries, revision));
    this.#watch((revision + 1) as Revision);
    this.#advanceRevision(revision);
    this.#isSynced = true;
    this.#synced.resolve();
  }

  #watch(startRevision: Revision): void {
    const { start: key, end: rangeEnd } = this.dependencies.keys.range(this.#watchedRange);
    const spec = { range: { key, rangeEnd }, prevKv: false, noPut: false, noDelete: false };
    this.#watcher = this.#connection.create(spec, startRevision);
  }

  #receive(items: readonly WatchItem[], delivery: number, traces: RevisionTraces | undefined): void {
    for (const item of items) this.#handleItem(item, traces);
    this.#connection.consumed(delivery);
  }

  /**
   * Handles one item of the watch stream. The events of a revision are collected, and then applied to the
   * cache in one synchronous step, so that no caller sees half a transaction.
   */
  #handleItem(item: WatchItem, traces: RevisionTraces | undefined): void {
    switch (item.kind) {
      case "created":
        return;
      case "events":
        for (const event of item.events) this.#pendingEvents.push(event);
        if (traces !== undefined) this.#traces = new Map([...(this.#traces ?? []), ...traces]);
        if (item.nextSub !== undefined) return; // the rest of the revision follows
        this.#notify(this.#pendingEvents.splice(0).map((bytes) => this.#apply(bytes)));
        this.#traces = undefined;
        if (this.#cache.size > this.#keysMax) return this.#finish(new InformerFullError(this.#keysMax));
        return this.#advanceRevision(item.next - 1);
      case "progress":
        if (item.watchers.some((watcher) => watcher === this.#watcher)) this.#advanceRevision(item.revision);
        return;
      case "compacted":
        return this.#relist();
      default:
        return assertNever(item);
    }
  }

  #apply(bytes: Uint8Array): Change<T> {
    const { type, keyValue, revision } = decodeWatchEvent(bytes, this.dependencies.keys);
    const change = type === "put" ? this.#cache.put(keyValue) : this.#cache.delete(keyValue.key, revision);
    const traceparent = this.#traces?.get(revision);
    return traceparent === undefined ? change : { ...change, traceparent };
  }

  #notify(changes: readonly Change<T>[]): void {
    for (const listener of [...this.#listeners]) for (const change of changes) listener.push(change);
  }

  #advanceRevision(revision: number): void {
    if (revision <= this.#revision) return;
    this.#revision = revision;
    this.#revisionWaiters.resolveUpTo(revision);
  }

  /**
   * Requests progress notifications while a caller waits for a revision. The request is repeated
   * periodically, because a fan-out that is down or lagging doesn't respond.
   */
  #requestProgress(): void {
    this.#progressTimer = undefined;
    if (this.#revisionWaiters.size === 0 || this.isEnded) return;
    const hasUnsentCommands = this.#connection.hasUnsentCommands;
    if (this.#watcher !== undefined && !hasUnsentCommands) this.#connection.progress([this.#watcher]);
    this.#progressTimer = this.dependencies.clock.setTimer(PROGRESS_INTERVAL_MS, () =>
      this.#requestProgress(),
    );
  }

  /**
   * Ends the informer.
   *
   * @param failure `undefined` if the caller closed the informer.
   */
  #finish(failure: Error | undefined): void {
    if (this.isEnded) return;
    this.#failure = failure;
    const reason = failure ?? closedError();
    this.#closeController.abort(reason);
    this.#connection.close();
    this.#progressTimer?.cancel();
    this.options?.signal?.removeEventListener?.("abort", this.#onAbort);
    this.#synced.reject(reason);
    this.#revisionWaiters.rejectAll(reason);
    for (const listener of [...this.#listeners]) listener.finish(failure);
    this.dependencies.ended(this);
  }
}

function closedError(): QuorateError {
  return new QuorateError("CANCELLED", "the informer was closed", "definite");
}

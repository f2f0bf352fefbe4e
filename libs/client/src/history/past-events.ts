import type { Timer } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { WatcherNumber, WatchItem } from "@quorate/watch";
import type { WatchStream } from "../calls/client-transport";
import { clientClosedError, QuorateError } from "../errors";
import type { KeyRange } from "../values/key-range";
import type { CallOptions } from "../calls/pending-call";
import type { RangeOptions } from "../kv/requests";
import type { RangeResult } from "../values/results";
import { newWatchConnection, type WatchPorts } from "../watch/new-watch-connection";
import { decodeWatchEvent, type WatchEvent, type WatchOptions } from "../watch/watch";

export interface PastEventsOptions extends Pick<WatchOptions, "previous" | "without" | "signal"> {
  readonly range: KeyRange;
  /** The revisions to read, from the first to the last. Default: all that exist when the read begins. */
  readonly revisions?: { readonly first: number; readonly last: number };
  /** The timeout of the whole read in milliseconds. Default: 30,000. */
  readonly timeoutMs?: number | undefined;
}

export interface PastEventsDependencies extends WatchPorts {
  /** Sends a range request. */
  readonly range: (range: KeyRange, options: RangeOptions & CallOptions) => Promise<RangeResult>;
  /** Called once when the read has ended. */
  readonly ended: (reader: AsyncDisposable) => void;
}

export interface PastEventsReceiver {
  /** Called for each event, in revision order. */
  readonly event: (event: WatchEvent) => void;
  /**
   * Called if the history up to `revision` has been compacted. The read then continues with the events after
   * that revision. May be called several times.
   *
   * @param signal Aborted when the read ends. Pass it to any request that this callback makes.
   */
  readonly compacted: (revision: number, signal: AbortSignal) => Promise<void>;
  /**
   * Called after the events of each delivery. Further deliveries wait in the store until the receiver calls
   * `consumed`. Default: each delivery counts as consumed at once.
   */
  readonly delivered?: (consumed: () => void) => void;
}

/** The revision of the first change in a store. */
const FIRST_REVISION = 2;
const DEFAULT_TIMEOUT_MS = 30_000;
/**
 * The interval at which the reader requests a progress notification. The notification tells the reader that
 * it has received all events up to some revision, so that it knows when it is done.
 */
const PROGRESS_INTERVAL_MS = 100;

/**
 * Reads the uncompacted events of a range. etcd's API has no request for that, so this class watches the
 * range from the oldest available revision up to the current one.
 */
export class PastEventsReader implements AsyncDisposable {
  /**
   * Resolves after the last event. The value is the store's revision when the read began, or the compaction
   * revision if that is later.
   */
  readonly revision: Promise<number>;
  readonly #completion = Promise.withResolvers<number>();
  readonly #connection: WatchStream;
  readonly #endController = new AbortController();
  readonly #timeout: Timer;
  #progressTimer: Timer | undefined;
  #watcher: WatcherNumber | undefined;
  #lastRevisionToRead = 0;

  constructor(
    private readonly options: PastEventsOptions,
    private readonly receiver: PastEventsReceiver,
    private readonly dependencies: PastEventsDependencies,
  ) {
    this.revision = this.#completion.promise;
    this.#connection = newWatchConnection(dependencies, {
      needsReliableProgress: true,
      receive: (items, delivery) => {
        for (const item of items) this.#handleItem(item);
        const consumed = (): void => this.#connection.consumed(delivery);
        if (receiver.delivered === undefined) consumed();
        else receiver.delivered(consumed);
      },
      failed: (error) => this.#fail(error),
      restored: () =>
        this.#fail(new QuorateError("ABORTED", "the store was restored: read again", "definite")),
    });
    this.#timeout = dependencies.clock.setTimer(options.timeoutMs ?? DEFAULT_TIMEOUT_MS, () =>
      this.#fail(new QuorateError("DEADLINE_EXCEEDED", "context deadline exceeded", "definite")),
    );
    options.signal?.addEventListener("abort", this.#onAbort, { once: true });
    if (options.signal?.aborted === true) this.#onAbort();
    else void this.#startReading();
  }

  get isEnded(): boolean {
    return this.#endController.signal.aborted;
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#fail(clientClosedError());
    return Promise.resolve();
  }

  readonly #onAbort = (): void => {
    const cause: unknown = this.options.signal?.reason;
    this.#fail(new QuorateError("CANCELLED", "context canceled", "definite", { cause }));
  };

  async #startReading(): Promise<void> {
    try {
      const { signal } = this.#endController;
      const { range, revisions } = this.options;
      this.#lastRevisionToRead =
        revisions?.last ?? (await this.dependencies.range(range, { countOnly: true, signal })).revision;
      this.#watch(revisions?.first ?? FIRST_REVISION);
      this.#requestProgress();
    } catch (error) {
      this.#fail(error);
    }
  }

  #watch(startRevision: number): void {
    if (this.isEnded) return;
    if (startRevision > this.#lastRevisionToRead) return this.#finish();
    const { range, previous = false, without } = this.options;
    const { start: key, end: rangeEnd } = this.dependencies.keys.range(range);
    const filters = { noPut: without === "puts", noDelete: without === "deletes" };
    this.#watcher = this.#connection.create(
      { range: { key, rangeEnd }, prevKv: previous, ...filters },
      startRevision as Revision,
    );
  }

  #handleItem(item: WatchItem): void {
    if (this.isEnded) return;
    if (item.kind === "events") {
      for (const bytes of item.events) {
        const event = decodeWatchEvent(bytes, this.dependencies.keys);
        if (event.revision <= this.#lastRevisionToRead) this.receiver.event(event);
      }
      if (item.next > this.#lastRevisionToRead) this.#finish();
    } else if (item.kind === "progress") {
      const isForThisWatcher = this.#watcher !== undefined && item.watchers.includes(this.#watcher);
      if (isForThisWatcher && item.revision >= this.#lastRevisionToRead) this.#finish();
    } else if (item.kind === "compacted") {
      this.#watcher = undefined;
      void this.#restartAfterCompaction(item.compactRevision);
    }
  }

  async #restartAfterCompaction(compactRevision: number): Promise<void> {
    this.#lastRevisionToRead = Math.max(this.#lastRevisionToRead, compactRevision);
    try {
      await this.receiver.compacted(compactRevision, this.#endController.signal);
    } catch (error) {
      // OUT_OF_RANGE means that the store was compacted again. The new watcher will report the new compaction
      // revision.
      if (!(error instanceof QuorateError && error.code === "OUT_OF_RANGE")) return this.#fail(error);
    }
    this.#watch(compactRevision + 1);
  }

  /**
   * Requests a progress notification, and repeats the request periodically, because a fan-out that is down or
   * lagging doesn't respond.
   */
  #requestProgress(): void {
    if (this.isEnded) return;
    if (this.#watcher !== undefined && !this.#connection.hasUnsentCommands)
      this.#connection.progress([this.#watcher]);
    this.#progressTimer = this.dependencies.clock.setTimer(PROGRESS_INTERVAL_MS, () =>
      this.#requestProgress(),
    );
  }

  #finish(): void {
    this.#completion.resolve(this.#lastRevisionToRead);
    this.#end();
  }

  #fail(error: unknown): void {
    this.#completion.reject(error);
    this.#end();
  }

  #end(): void {
    if (this.isEnded) return;
    this.#endController.abort();
    this.#connection.close();
    this.#timeout.cancel();
    this.#progressTimer?.cancel();
    this.options.signal?.removeEventListener("abort", this.#onAbort);
    this.dependencies.ended(this);
  }
}

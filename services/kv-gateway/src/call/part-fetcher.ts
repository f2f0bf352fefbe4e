import { EMPTY_BYTES, type Clock, type Timer } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import { TransferWindow, type RequestResult, type Transport } from "@quorate/transport";
import { ALL_PARTS, decodeResponsePart, encodeResponsePartRequest, type Subjects } from "@quorate/wire";
import type { RequestFailure } from "./request-failure";

export interface PartFetcherOptions {
  /** The member that holds the response. */
  readonly member: bigint;
  /** The response's id at that member. */
  readonly id: bigint;
  /** The failure to report if the member no longer has the response. */
  readonly lostFailure: RequestFailure;
}

export type NextPart =
  /** `content` is a copy. `totalBytes` is the size of all parts together. */
  | {
      readonly kind: "part";
      readonly content: Uint8Array;
      readonly totalBytes: number;
      readonly isLast: boolean;
    }
  | { readonly kind: "lost"; readonly failure: RequestFailure };

/** The flow control for fetching parts. About 2 MiB of prefetched parts keep a fast connection busy. */
const PACE = { windowMax: 4, timeoutMsMin: 5000 };
const RETRY_MS = 200;
/** The longest wait for a part. Encoding the first one can take seconds. */
const GIVE_UP_MS = 30_000;
/**
 * The longest wait if the member isn't connected. Reconnecting takes less time, and a process that ended has
 * lost the response.
 */
const DISCONNECTED_TIMEOUT_MS = 3000;
/**
 * The interval of keep-alive requests. A member drops a response that gets no requests for a minute, and a
 * slow client may need longer for a few parts.
 */
const KEEP_ALIVE_MS = 20_000;
/**
 * The delay of the first keep-alive. A member retains the history for a response only if it learns within 3 s
 * that the response is awaited.
 */
const FIRST_KEEP_ALIVE_MS = 500;

/** Fetches the rest of a large response from the member that holds it, as fast as the caller reads. */
export class PartFetcher {
  /** Listeners that are called with the size of each part that the caller gets. */
  readonly sizeListeners: ((bytes: number) => void)[] = [];
  #size: { readonly totalBytes: number; readonly parts: number } | undefined;
  /** The size of all parts together. 0 unless `measure` has succeeded. */
  totalBytes = 0;
  #isMeasuring = false;
  readonly #pace: TransferWindow;
  readonly #receivedParts = new Map<number, Uint8Array>();
  /** The next part to request. */
  #nextRequested = 0;
  /** The next part to return. */
  #nextReturned = 0;
  #done: ((part: NextPart) => void) | undefined;
  /**
   * The time of the last part, or of a later `next` call. Before the first part: the time at which the header
   * came.
   */
  #waitingSince: number;
  #keepAliveTimer: Timer;
  #closed = false;
  /**
   * Set when a prefetched part turns out to be lost, which may happen while the caller is busy with an
   * earlier one.
   */
  #isLost = false;

  constructor(
    private readonly options: PartFetcherOptions,
    private readonly transport: Transport,
    private readonly subjects: Subjects,
    private readonly clock: Clock,
  ) {
    this.#pace = new TransferWindow(PACE, clock);
    this.#waitingSince = clock.now();
    this.#keepAliveTimer = this.#scheduleKeepAlive(FIRST_KEEP_ALIVE_MS);
  }

  /** True if the request may have changed something. */
  get isOfWrite(): boolean {
    return this.options.lostFailure.unknownOutcome;
  }

  /**
   * Finds out `totalBytes` before the first `next`, without reading a part.
   *
   * @param done Called once, but not after `close`.
   */
  measure(done: (failure: RequestFailure | undefined) => void): void {
    this.#isMeasuring = true;
    this.#done = (part) => done(part.kind === "lost" ? part.failure : undefined);
    this.#requestPart(0);
  }

  /**
   * Requests the next part.
   *
   * @param done Called once, possibly at once, but not after `close`.
   */
  next(done: (part: NextPart) => void): void {
    this.#done = done;
    // The wait for the first part counts from the header on. So hundreds of queued responses of a member that
    // has exited fail quickly.
    if (this.#size !== undefined || this.totalBytes > 0) this.#waitingSince = this.clock.now();
    if (this.#isLost) return this.#failAsLost();
    this.#prefetch();
    this.#deliverNext();
  }

  /** Drops the rest of the response. Idempotent. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#done = undefined;
    this.#receivedParts.clear();
    this.#keepAliveTimer.cancel();
    this.#notify(0, ALL_PARTS);
  }

  #prefetch(): void {
    if (this.#closed) return;
    // The first part tells how many there are.
    const end =
      this.#size === undefined ? 1 : Math.min(this.#size.parts, this.#nextReturned + this.#pace.window);
    while (this.#nextRequested < end) this.#requestPart(this.#nextRequested++);
  }

  #requestPart(index: number): void {
    const { member, id } = this.options;
    const request = encodeResponsePartRequest({
      response: id,
      index,
      neededFrom: this.#nextReturned,
      isSizeOnly: this.#isMeasuring,
    });
    this.transport.request(
      this.subjects.node(member, "read"),
      request,
      { timeoutMs: this.#pace.timeoutMs },
      this.#pace.timed((result) => {
        if (!this.#closed) this.#onResponse(index, result);
      }),
    );
  }

  #onResponse(index: number, result: RequestResult): void {
    if (result.kind !== "answer") {
      const timeoutMs = result.kind === "no-responders" ? DISCONNECTED_TIMEOUT_MS : GIVE_UP_MS;
      if (this.#done !== undefined && this.clock.now() - this.#waitingSince > timeoutMs)
        return this.#failAsLost();
      this.clock.setTimer(RETRY_MS, () => {
        if (!this.#closed) this.#requestPart(index);
      });
      return;
    }
    const part = tryDecode(decodeResponsePart, result.payload);
    if (part === undefined || part.totalBytes === 0) return this.#failAsLost();
    const { totalBytes, content } = part;
    if (this.#isMeasuring) return this.#onMeasured(totalBytes);
    this.#size ??= { totalBytes, parts: Math.ceil(totalBytes / content.length) };
    this.#waitingSince = this.clock.now();
    this.#receivedParts.set(index, new Uint8Array(content)); // copied, since the payload is borrowed
    this.#deliverNext();
  }

  #onMeasured(totalBytes: number): void {
    const done = this.#done;
    this.#done = undefined;
    this.#isMeasuring = false;
    this.totalBytes = totalBytes;
    done?.({ kind: "part", content: EMPTY_BYTES, totalBytes, isLast: false });
  }

  #deliverNext(): void {
    const content = this.#receivedParts.get(this.#nextReturned);
    const done = this.#done;
    if (content === undefined || done === undefined || this.#size === undefined) return;
    this.#receivedParts.delete(this.#nextReturned);
    this.#nextReturned += 1;
    this.#done = undefined;
    const { totalBytes, parts } = this.#size;
    const isLast = this.#nextReturned === parts;
    if (isLast) this.close();
    else this.#prefetch();
    for (const listener of this.sizeListeners) listener(content.length);
    done({ kind: "part", content, totalBytes, isLast });
  }

  #failAsLost(): void {
    const done = this.#done;
    this.#done = undefined;
    this.#isLost = true;
    this.close();
    done?.({ kind: "lost", failure: this.options.lostFailure });
  }

  #scheduleKeepAlive(afterMs: number): Timer {
    return this.clock.setTimer(afterMs, () => {
      if (afterMs === KEEP_ALIVE_MS || this.#nextRequested === 0)
        this.#notify(this.#nextReturned, this.#nextReturned);
      this.#keepAliveTimer = this.#scheduleKeepAlive(KEEP_ALIVE_MS);
    });
  }

  /** Sends a request that needs no response. */
  #notify(index: number, neededFrom: number): void {
    const { member, id } = this.options;
    this.transport.publish(
      this.subjects.node(member, "read"),
      encodeResponsePartRequest({ response: id, index, neededFrom }),
    );
  }
}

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
  /**
   * A fetched part. `content` is a copy that the receiver may keep. `totalBytes` is the size of all parts
   * together.
   */
  | {
      readonly kind: "part";
      readonly content: Uint8Array;
      readonly totalBytes: number;
      readonly isLast: boolean;
    }
  | { readonly kind: "lost"; readonly failure: RequestFailure };

/**
 * The flow control for fetching parts: the most parts that are fetched ahead, and the shortest timeout of a
 * request. Four parts are about 2 MiB, which keeps a fast connection busy.
 */
const FLOW_CONTROL = { windowMax: 4, timeoutMsMin: 5000 };
const RETRY_DELAY_MS = 200;
/**
 * The timeout for fetching one part. It is long because the member can take seconds to encode the first part.
 */
const PART_TIMEOUT_MS = 30_000;
/**
 * The timeout for fetching a part while the member isn't connected to the broker. It is long enough for a
 * member to reconnect. If the member's process has ended, the response is lost, and a longer wait wouldn't
 * help.
 */
const DISCONNECTED_TIMEOUT_MS = 3000;
/**
 * The interval of the keep-alive requests for a multi-part response. A member drops a response that gets no
 * requests for a minute, and a slow client may need longer than that to read the prefetched parts.
 */
const KEEP_ALIVE_INTERVAL_MS = 20_000;
/**
 * The delay of the first keep-alive request. The member must learn within 3 s that the gateway still waits
 * for the response. Otherwise it stops keeping the revisions that the response needs.
 */
const FIRST_KEEP_ALIVE_MS = 500;

/** Fetches the rest of a large response from the member that holds it, as fast as the caller reads. */
export class PartFetcher {
  /** Listeners that are called with the size of each part that the caller gets. */
  readonly sizeListeners: ((bytes: number) => void)[] = [];
  /** The response's total size and its number of parts. Unknown until the first part has arrived. */
  #responseSize: { readonly totalBytes: number; readonly parts: number } | undefined;
  /** The size of all parts together. 0 unless `measure` has succeeded. */
  totalBytes = 0;
  /** True while `measure` waits for the response's size. */
  #isMeasuring = false;
  readonly #transferWindow: TransferWindow;
  readonly #receivedParts = new Map<number, Uint8Array>();
  /** The next part to request. */
  #nextIndexToRequest = 0;
  /** The next part to return. */
  #nextIndexToReturn = 0;
  #onNextPart: ((part: NextPart) => void) | undefined;
  /**
   * The time at which the timeout for the next part began. It restarts when a part arrives and when `next` is
   * called. For the first part, it begins when the response's header arrives.
   */
  #waitingSince: number;
  #keepAliveTimer: Timer;
  #isClosed = false;
  /**
   * True once a part has turned out to be lost. A prefetch may find this while the caller is still busy with
   * an earlier part, so the next call of `next` reports it.
   */
  #isLost = false;

  constructor(
    private readonly options: PartFetcherOptions,
    private readonly transport: Transport,
    private readonly subjects: Subjects,
    private readonly clock: Clock,
  ) {
    this.#transferWindow = new TransferWindow(FLOW_CONTROL, clock);
    this.#waitingSince = clock.now();
    this.#keepAliveTimer = this.#scheduleKeepAlive(FIRST_KEEP_ALIVE_MS);
  }

  /** True if this is the response to a write, which may have changed the store. */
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
    this.#onNextPart = (part) => done(part.kind === "lost" ? part.failure : undefined);
    this.#requestPart(0);
  }

  /**
   * Requests the next part.
   *
   * @param done Called once, possibly at once, but not after `close`.
   */
  next(done: (part: NextPart) => void): void {
    this.#onNextPart = done;
    // The timeout for the first part is not restarted here: it runs from the arrival of the header. So if a
    // member has exited, its hundreds of queued responses fail quickly instead of timing out one by one.
    if (this.#responseSize !== undefined || this.totalBytes > 0) this.#waitingSince = this.clock.now();
    if (this.#isLost) return this.#failAsLost();
    this.#prefetch();
    this.#deliverNext();
  }

  /** Drops the rest of the response. Idempotent. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#onNextPart = undefined;
    this.#receivedParts.clear();
    this.#keepAliveTimer.cancel();
    this.#notifyMember(0, ALL_PARTS);
  }

  #prefetch(): void {
    if (this.#isClosed) return;
    // Until the first part arrives, the number of parts is unknown, so only the first part is requested.
    const endIndex =
      this.#responseSize === undefined
        ? 1
        : Math.min(this.#responseSize.parts, this.#nextIndexToReturn + this.#transferWindow.window);
    while (this.#nextIndexToRequest < endIndex) this.#requestPart(this.#nextIndexToRequest++);
  }

  #requestPart(index: number): void {
    const { member, id } = this.options;
    const request = encodeResponsePartRequest({
      response: id,
      index,
      neededFrom: this.#nextIndexToReturn,
      isSizeOnly: this.#isMeasuring,
    });
    this.transport.request(
      this.subjects.node(member, "read"),
      request,
      { timeoutMs: this.#transferWindow.timeoutMs },
      this.#transferWindow.timed((result) => {
        if (!this.#isClosed) this.#onResponse(index, result);
      }),
    );
  }

  #onResponse(index: number, result: RequestResult): void {
    if (result.kind !== "answer") {
      const timeoutMs = result.kind === "no-responders" ? DISCONNECTED_TIMEOUT_MS : PART_TIMEOUT_MS;
      if (this.#onNextPart !== undefined && this.clock.now() - this.#waitingSince > timeoutMs)
        return this.#failAsLost();
      this.clock.setTimer(RETRY_DELAY_MS, () => {
        if (!this.#isClosed) this.#requestPart(index);
      });
      return;
    }
    const part = tryDecode(decodeResponsePart, result.payload);
    if (part === undefined || part.totalBytes === 0) return this.#failAsLost();
    const { totalBytes, content } = part;
    if (this.#isMeasuring) return this.#onMeasured(totalBytes);
    this.#responseSize ??= { totalBytes, parts: Math.ceil(totalBytes / content.length) };
    this.#waitingSince = this.clock.now();
    this.#receivedParts.set(index, new Uint8Array(content)); // copied, since the payload is borrowed
    this.#deliverNext();
  }

  #onMeasured(totalBytes: number): void {
    const done = this.#onNextPart;
    this.#onNextPart = undefined;
    this.#isMeasuring = false;
    this.totalBytes = totalBytes;
    done?.({ kind: "part", content: EMPTY_BYTES, totalBytes, isLast: false });
  }

  #deliverNext(): void {
    const content = this.#receivedParts.get(this.#nextIndexToReturn);
    const done = this.#onNextPart;
    if (content === undefined || done === undefined || this.#responseSize === undefined) return;
    this.#receivedParts.delete(this.#nextIndexToReturn);
    this.#nextIndexToReturn += 1;
    this.#onNextPart = undefined;
    const { totalBytes, parts } = this.#responseSize;
    const isLast = this.#nextIndexToReturn === parts;
    if (isLast) this.close();
    else this.#prefetch();
    for (const listener of this.sizeListeners) listener(content.length);
    done({ kind: "part", content, totalBytes, isLast });
  }

  #failAsLost(): void {
    const done = this.#onNextPart;
    this.#onNextPart = undefined;
    this.#isLost = true;
    this.close();
    done?.({ kind: "lost", failure: this.options.lostFailure });
  }

  #scheduleKeepAlive(afterMs: number): Timer {
    return this.clock.setTimer(afterMs, () => {
      if (afterMs === KEEP_ALIVE_INTERVAL_MS || this.#nextIndexToRequest === 0)
        this.#notifyMember(this.#nextIndexToReturn, this.#nextIndexToReturn);
      this.#keepAliveTimer = this.#scheduleKeepAlive(KEEP_ALIVE_INTERVAL_MS);
    });
  }

  /**
   * Tells the member that the parts from `neededFrom` on are still needed, without waiting for a reply. This
   * keeps the response alive. With `ALL_PARTS`, no part is needed, and the member releases the response.
   */
  #notifyMember(index: number, neededFrom: number): void {
    const { member, id } = this.options;
    this.transport.publish(
      this.subjects.node(member, "read"),
      encodeResponsePartRequest({ response: id, index, neededFrom }),
    );
  }
}

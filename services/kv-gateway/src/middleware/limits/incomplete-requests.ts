import type { Clock, Instant, Timer } from "@quorate/base";
import type { MemoryPressure } from "@quorate/service";
import type { LimitListener } from "./limit-counters";

/** How long the headers of a request may take. */
export const HEADERS_MS = 10_000;

export interface IncompleteRequestsOptions {
  /** The most bytes of all incomplete requests together. */
  readonly bytesMax: number;
  /** How long a request may take for each {@link PROGRESS_BYTES}, in milliseconds. */
  readonly timeoutMs: number;
  /** Is told of the bytes that arrive. */
  readonly memory?: MemoryPressure;
}

/** A request whose client has sent only a part. */
export interface IncompleteRequest {
  /** Refuses the request. It must not be held again afterwards. */
  giveUp(why: "too-late" | "too-many"): void;
}

/** A large request over a slow network may take longer than the timeout, as long as so many bytes arrive within it. */
export const PROGRESS_BYTES = 64 * 1024;

/** A request is well ahead if it has so many times the average size. */
const AHEAD = 1.25;
const GROWING_MS = 1000;

interface Held {
  readonly bytes: number;
  /** The last time that it had {@link PROGRESS_BYTES} more than before. */
  readonly since: Instant;
  readonly bytesThen: number;
}

export const INCOMPLETE_REQUESTS: IncompleteRequestsOptions = {
  bytesMax: 256 * 1024 * 1024,
  timeoutMs: 30_000,
};

/**
 * Limits the memory for requests that have arrived only in part. When there are too many, the oldest one is refused: real clients send the
 * rest at once, and whoever holds back the rest of many requests loses them first.
 */
export class IncompleteRequests {
  /** Those that have waited longest for more bytes come first. */
  readonly #held = new Map<IncompleteRequest, Held>();
  #bytes = 0;
  #timer: Timer | undefined;

  constructor(
    private readonly options: IncompleteRequestsOptions,
    private readonly clock: Clock,
    private readonly limitReached?: LimitListener,
  ) {}

  /** @param bytes The size of the part that has arrived. */
  hold(request: IncompleteRequest, bytes: number): void {
    const before = this.#held.get(request);
    this.#bytes += bytes - (before?.bytes ?? 0);
    if (before !== undefined && bytes - before.bytesThen < PROGRESS_BYTES)
      this.#held.set(request, { ...before, bytes });
    else {
      this.#held.delete(request);
      this.#held.set(request, { bytes, since: this.clock.now(), bytesThen: bytes });
    }
    const { bytesMax, memory } = this.options;
    memory?.took(bytes - (before?.bytes ?? 0));
    while (this.#bytes > bytesMax) this.#giveUp(this.#leastPromising(), "too-many");
    this.#timer ??= this.#startTimer();
  }

  /** The rest has arrived, or the client is gone. Idempotent. */
  release(request: IncompleteRequest): void {
    const held = this.#held.get(request);
    if (held === undefined) return;
    this.#held.delete(request);
    this.#bytes -= held.bytes;
    if (this.#held.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Returns the oldest request, but passes over those that are well ahead and still grow. Otherwise a flood would let none finish. */
  #leastPromising(): IncompleteRequest {
    const aheadBytes = Math.max(PROGRESS_BYTES, (AHEAD * this.#bytes) / this.#held.size);
    const now = this.clock.now();
    for (const [request, { bytes, since }] of this.#held)
      if (bytes <= aheadBytes || now - since > GROWING_MS) return request;
    throw new RangeError("Not all requests can be above their average");
  }

  #giveUp(request: IncompleteRequest, why: "too-late" | "too-many"): void {
    this.release(request);
    this.limitReached?.(why === "too-late" ? "body-time" : "incomplete-requests");
    request.giveUp(why);
  }

  #startTimer(): Timer | undefined {
    const [oldest] = this.#held.values();
    if (oldest === undefined) return undefined;
    return this.clock.setTimer(Math.max(0, oldest.since + this.options.timeoutMs - this.clock.now()), () => {
      const [next] = this.#held;
      if (next !== undefined && this.clock.now() - next[1].since >= this.options.timeoutMs)
        this.#giveUp(next[0], "too-late");
      this.#timer = this.#startTimer();
    });
  }
}

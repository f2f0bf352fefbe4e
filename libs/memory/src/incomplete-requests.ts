import type { Clock, Instant, Timer } from "@quorate/base";
import type { MemoryPressure } from "./memory-pressure";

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
  /** The host of its client. Must not change. */
  readonly host?: string | undefined;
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

/** The incomplete requests of one host. */
interface Host {
  /** Those that have waited longest for more bytes come first. */
  readonly held: Map<IncompleteRequest, Held>;
  bytes: number;
}

/**
 * Limits the memory for requests that have arrived only in part, over any protocol. When there are too many, the host that holds the most
 * loses its oldest one: real clients send the rest at once.
 */
export class IncompleteRequests {
  readonly #hosts = new Map<string | undefined, Host>();
  /** The requests of all hosts, in the same order. */
  readonly #held = new Map<IncompleteRequest, Held>();
  #bytes = 0;
  #bytesMax: number;
  #timer: Timer | undefined;

  constructor(
    private readonly options: IncompleteRequestsOptions,
    private readonly clock: Clock,
    private readonly limitReached?: (limit: "body-time" | "incomplete-requests") => void,
  ) {
    this.#bytesMax = options.bytesMax;
  }

  /** Raises the limit, if it has no room for a few requests of this size. */
  allow(requestBytes: number): void {
    this.#bytesMax = Math.max(this.#bytesMax, 4 * requestBytes);
  }

  /** @param bytes The size of the part that has arrived. */
  hold(request: IncompleteRequest, bytes: number): void {
    const host = this.#hosts.getOrInsertComputed(request.host, () => ({ held: new Map(), bytes: 0 }));
    const before = this.#held.get(request);
    const more = bytes - (before?.bytes ?? 0);
    this.#bytes += more;
    host.bytes += more;
    const isBehind = before !== undefined && bytes - before.bytesThen < PROGRESS_BYTES;
    const held = isBehind ? { ...before, bytes } : { bytes, since: this.clock.now(), bytesThen: bytes };
    for (const requests of [this.#held, host.held]) {
      if (!isBehind) requests.delete(request);
      requests.set(request, held);
    }
    this.options.memory?.took(more);
    while (this.#bytes > this.#bytesMax) this.#giveUp(this.#leastPromising(), "too-many");
    this.#timer ??= this.#startTimer();
  }

  /** The rest has arrived, or the client is gone. Idempotent. */
  release(request: IncompleteRequest): void {
    const held = this.#held.get(request);
    if (held === undefined) return;
    const host = this.#hosts.get(request.host)!;
    this.#held.delete(request);
    host.held.delete(request);
    this.#bytes -= held.bytes;
    host.bytes -= held.bytes;
    if (host.held.size === 0) this.#hosts.delete(request.host);
    if (this.#held.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Passes over requests that are well ahead and still grow. Otherwise a flood would let none finish. */
  #leastPromising(): IncompleteRequest {
    const host = [...this.#hosts.values()].reduce((most, other) => (other.bytes > most.bytes ? other : most));
    const aheadBytes = Math.max(PROGRESS_BYTES, (AHEAD * host.bytes) / host.held.size);
    const now = this.clock.now();
    for (const [request, { bytes, since }] of host.held)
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

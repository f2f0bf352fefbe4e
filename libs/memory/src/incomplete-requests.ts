import type { Clock, Instant, Timer } from "@quorate/base";
import type { MemoryPressure } from "./memory-pressure";

/** How long a client may take to send the headers of a request. */
export const HEADERS_TIMEOUT_MS = 10_000;

export interface IncompleteRequestsOptions {
  /** The limit on the total size of all incomplete requests. */
  readonly bytesMax: number;
  /**
   * The time within which a request must grow by {@link PROGRESS_BYTES}, in milliseconds. Otherwise it is
   * refused.
   */
  readonly timeoutMs: number;
  /** The memory pressure monitor, which is notified of the request bytes that arrive. */
  readonly memory?: MemoryPressure;
}

/** A request that the server has received only in part. */
export interface IncompleteRequest {
  /** The client's host. The value must not change while the request is tracked. */
  readonly host?: string | undefined;
  /**
   * Refuses the request, because it arrives too slowly ("too-late") or the memory limit is exceeded
   * ("too-many"). The request must not be tracked again afterwards.
   */
  giveUp(reason: "too-late" | "too-many"): void;
}

/**
 * The minimum number of bytes that must arrive in each timeout period. A large request over a slow network
 * may take longer than the timeout in total, as long as it keeps up this rate.
 */
export const PROGRESS_BYTES = 64 * 1024;

/**
 * A request counts as well ahead of its host's other requests if it has received this multiple of their
 * average bytes.
 */
const AHEAD_OF_AVERAGE_FACTOR = 1.25;
/** A request counts as still growing if it has made progress within this time. */
const RECENT_PROGRESS_MS = 1000;

interface RequestProgress {
  /** How many bytes of the request have arrived so far. */
  readonly bytes: number;
  /** When the request last grew by {@link PROGRESS_BYTES}. */
  readonly progressedAt: Instant;
  /** The value that `bytes` had at the time `progressedAt`. */
  readonly bytesAtProgress: number;
}

export const INCOMPLETE_REQUEST_DEFAULTS: IncompleteRequestsOptions = {
  bytesMax: 256 * 1024 * 1024,
  timeoutMs: 30_000,
};

/** The incomplete requests of one host. */
interface HostRequests {
  /** The requests, ordered by the time of their last progress, oldest first. */
  readonly requests: Map<IncompleteRequest, RequestProgress>;
  /** The bytes that have arrived for all these requests together. */
  bytes: number;
}

/**
 * Limits the memory for requests that have arrived only in part, over any protocol. This defends against
 * slow-request attacks. Above the limit, the oldest request of the host with the most buffered bytes is
 * refused, because real clients send the rest at once.
 */
export class IncompleteRequests {
  readonly #hosts = new Map<string | undefined, HostRequests>();
  /** The requests of all hosts, ordered by the time of their last progress. */
  readonly #requests = new Map<IncompleteRequest, RequestProgress>();
  #totalReceivedBytes = 0;
  #bytesMax: number;
  #slowRequestTimer: Timer | undefined;

  constructor(
    private readonly options: IncompleteRequestsOptions,
    private readonly clock: Clock,
    private readonly limitReached?: (limit: "body-time" | "incomplete-requests") => void,
  ) {
    this.#bytesMax = options.bytesMax;
  }

  /** Raises the limit if a few requests of this size wouldn't fit. */
  ensureCapacityFor(requestBytes: number): void {
    this.#bytesMax = Math.max(this.#bytesMax, 4 * requestBytes);
  }

  /**
   * Records how much of a request has arrived, and refuses requests while the limit is exceeded.
   *
   * @param bytes The total size that has arrived so far.
   */
  track(request: IncompleteRequest, bytes: number): void {
    const hostRequests = this.#hosts.getOrInsertComputed(request.host, () => ({
      requests: new Map(),
      bytes: 0,
    }));
    const previousProgress = this.#requests.get(request);
    const addedBytes = bytes - (previousProgress?.bytes ?? 0);
    this.#totalReceivedBytes += addedBytes;
    hostRequests.bytes += addedBytes;
    const isBelowMinimumProgress =
      previousProgress !== undefined && bytes - previousProgress.bytesAtProgress < PROGRESS_BYTES;
    const progress = isBelowMinimumProgress
      ? { ...previousProgress, bytes }
      : { bytes, progressedAt: this.clock.now(), bytesAtProgress: bytes };
    for (const requests of [this.#requests, hostRequests.requests]) {
      if (!isBelowMinimumProgress) requests.delete(request);
      requests.set(request, progress);
    }
    this.options.memory?.recordAllocation(addedBytes);
    while (this.#totalReceivedBytes > this.#bytesMax) this.#refuseRequest(this.#pickVictim(), "too-many");
    this.#slowRequestTimer ??= this.#startTimer();
  }

  /** Stops tracking a request, because it is complete or its client has disconnected. Idempotent. */
  release(request: IncompleteRequest): void {
    const progress = this.#requests.get(request);
    if (progress === undefined) return;
    const hostRequests = this.#hosts.get(request.host)!;
    this.#requests.delete(request);
    hostRequests.requests.delete(request);
    this.#totalReceivedBytes -= progress.bytes;
    hostRequests.bytes -= progress.bytes;
    if (hostRequests.requests.size === 0) this.#hosts.delete(request.host);
    if (this.#requests.size > 0) return;
    this.#slowRequestTimer?.cancel();
    this.#slowRequestTimer = undefined;
  }

  /**
   * Picks the request to refuse when the memory limit is exceeded. Requests that are well ahead of the
   * average and still growing are spared. Otherwise no request could finish during a flood of requests.
   */
  #pickVictim(): IncompleteRequest {
    const largestHost = [...this.#hosts.values()].reduce((largest, other) =>
      other.bytes > largest.bytes ? other : largest,
    );
    const aheadThresholdBytes = Math.max(
      PROGRESS_BYTES,
      (AHEAD_OF_AVERAGE_FACTOR * largestHost.bytes) / largestHost.requests.size,
    );
    const now = this.clock.now();
    for (const [request, { bytes, progressedAt }] of largestHost.requests)
      if (bytes <= aheadThresholdBytes || now - progressedAt > RECENT_PROGRESS_MS) return request;
    throw new RangeError("Not all requests can be above their average");
  }

  #refuseRequest(request: IncompleteRequest, reason: "too-late" | "too-many"): void {
    this.release(request);
    this.limitReached?.(reason === "too-late" ? "body-time" : "incomplete-requests");
    request.giveUp(reason);
  }

  #startTimer(): Timer | undefined {
    const [oldest] = this.#requests.values();
    if (oldest === undefined) return undefined;
    return this.clock.setTimer(
      Math.max(0, oldest.progressedAt + this.options.timeoutMs - this.clock.now()),
      () => {
        const [oldestEntry] = this.#requests;
        if (
          oldestEntry !== undefined &&
          this.clock.now() - oldestEntry[1].progressedAt >= this.options.timeoutMs
        )
          this.#refuseRequest(oldestEntry[0], "too-late");
        this.#slowRequestTimer = this.#startTimer();
      },
    );
  }
}

import type { Clock, Instant, Timer } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import type { FlowKey } from "@quorate/protocol";
import { NO_PRESSURE, type MemoryPressure } from "./memory-pressure";

/**
 * How much of a large request a client may send before it is admitted. This is the initial flow-control
 * window of HTTP/2.
 */
export const INITIAL_WINDOW_BYTES = 65_535;

/**
 * A large request whose size is known. Flow control makes its client wait for permission to send the
 * remaining bytes.
 */
export interface LargeRequest {
  /** True until the whole request has arrived. */
  readonly isIncomplete: boolean;
  /** Lets the client send the remaining bytes of the request. */
  admit(bytes: number): void;
  /** Refuses the request, because it has waited too long for admission. */
  giveUp(reason: "too-many"): void;
}

interface AdmittedRequest {
  readonly bytes: number;
  /** When the request was admitted. */
  readonly since: Instant;
}

/**
 * The limit on the total size of admitted requests under memory pressure. It is small enough for the write
 * queue to hold them all.
 */
const ADMITTED_BYTES_MAX_UNDER_PRESSURE = 3 * 1024 * 1024;
const TIMEOUT_CHECK_INTERVAL_MS = 500;
/**
 * An admitted request that hasn't fully arrived after this time stops counting against the limit on admitted
 * bytes, so that a slow client doesn't block other clients. The request isn't refused, and may still
 * complete.
 */
const ARRIVAL_TIMEOUT_MS = 2000;
/** A request that has waited for this long is refused. */
const WAIT_MS_MAX = 20_000;
/** The delay after which the client of a refused request should retry. */
export const RETRY_AFTER_MS = 1000;

/**
 * Admission control for large requests: clients may send them only as fast as earlier large requests
 * complete. If all clients sent at once, half-received requests would fill the memory of a small gateway. The
 * gateway would then spend its time reading requests that it has to refuse.
 */
export class LargeRequests {
  readonly #queue = new FairQueue<LargeRequest>();
  /**
   * The requests that wait for admission. Each has its place in the queue (`ticket`) and the time at which it
   * began to wait.
   */
  readonly #waiting = new Map<
    LargeRequest,
    { readonly ticket: Ticket<LargeRequest>; readonly since: Instant }
  >();
  readonly #admitted = new Map<LargeRequest, AdmittedRequest>();
  #admittedBytes = 0;
  #timeoutCheckTimer: Timer | undefined;

  /** @param bytesMax The limit on the total size of the admitted requests. A single request may exceed it. */
  constructor(
    private readonly bytesMax: number,
    private readonly clock: Clock,
    private readonly memory: MemoryPressure = NO_PRESSURE,
  ) {}

  enqueue(request: LargeRequest, bytes: number, flow: FlowKey): void {
    this.#waiting.set(request, { ticket: this.#queue.push(flow, request, bytes), since: this.clock.now() });
    this.#admitWaitingRequests();
  }

  /** Removes a request, because it has got its response or its client has disconnected. Idempotent. */
  release(request: LargeRequest): void {
    this.#dequeue(request);
    this.#admittedBytes -= this.#admitted.get(request)?.bytes ?? 0;
    this.#admitted.delete(request);
    this.#admitWaitingRequests();
  }

  #admitWaitingRequests(): void {
    const bytesMax = this.memory.isUnderPressure ? ADMITTED_BYTES_MAX_UNDER_PRESSURE : this.bytesMax;
    for (let ticket = this.#queue.next; ticket !== undefined; ticket = this.#queue.next) {
      const { item: request, cost: bytes } = ticket;
      if (this.#admittedBytes > 0 && this.#admittedBytes + bytes > bytesMax) break;
      this.#queue.take(ticket);
      this.#waiting.delete(request);
      this.#admitted.set(request, { bytes, since: this.clock.now() });
      this.#admittedBytes += bytes;
      request.admit(bytes);
    }
    if (this.#waiting.size > 0)
      this.#timeoutCheckTimer ??= this.clock.setTimer(TIMEOUT_CHECK_INTERVAL_MS, () => this.#checkTimeouts());
  }

  #dequeue(request: LargeRequest): void {
    const ticket = this.#waiting.get(request)?.ticket;
    if (ticket !== undefined) this.#queue.remove(ticket);
    this.#waiting.delete(request);
  }

  #checkTimeouts(): void {
    this.#timeoutCheckTimer = undefined;
    const now = this.clock.now();
    for (const [request, { since }] of this.#admitted)
      if (request.isIncomplete && now - since >= ARRIVAL_TIMEOUT_MS) this.release(request);
    for (const [request, { since }] of this.#waiting) {
      if (now - since < WAIT_MS_MAX) break;
      this.#dequeue(request);
      request.giveUp("too-many");
    }
    this.#admitWaitingRequests();
  }
}

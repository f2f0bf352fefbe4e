import type { Clock, Instant, Timer } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import type { FlowKey } from "@quorate/protocol";
import { NO_PRESSURE, type MemoryPressure } from "./memory-pressure";

/**
 * How much of a large request a client may send before it is admitted. This is the initial flow-control
 * window of HTTP/2.
 */
export const INITIAL_WINDOW_BYTES = 65_535;

/** A request whose size is known, and whose client waits for the permission to send the rest. */
export interface LargeRequest {
  /** True until the whole request has arrived. */
  readonly isIncomplete: boolean;
  /** Lets the client send the rest. */
  admit(bytes: number): void;
  giveUp(reason: "too-many"): void;
}

interface Admission {
  readonly bytes: number;
  readonly since: Instant;
}

/**
 * The limit on the total size of admitted requests under memory pressure. It is small enough for the write
 * queue to hold them all.
 */
const PRESSURE_BYTES_MAX = 3 * 1024 * 1024;
const CHECK_INTERVAL_MS = 500;
/**
 * An admitted request that hasn't fully arrived after this time stops counting against the limit, so that a
 * slow client blocks no other. It may still arrive.
 */
const ARRIVAL_TIMEOUT_MS = 2000;
/** A request that has waited for this long is refused. */
const WAIT_MS_MAX = 20_000;
/** The delay after which the client of a refused request should retry. */
export const RETRY_AFTER_MS = 1000;

/**
 * Admission control for large requests: clients may send them only as fast as earlier ones complete. If all
 * sent at once, a small memory would fill with half-received requests, and the gateway would spend its time
 * reading what it has to refuse.
 */
export class LargeRequests {
  readonly #queue = new FairQueue<LargeRequest>();
  readonly #waiting = new Map<
    LargeRequest,
    { readonly ticket: Ticket<LargeRequest>; readonly since: Instant }
  >();
  readonly #admitted = new Map<LargeRequest, Admission>();
  #bytes = 0;
  #timer: Timer | undefined;

  /** @param bytesMax The limit on the total size of the admitted requests. A single request may exceed it. */
  constructor(
    private readonly bytesMax: number,
    private readonly clock: Clock,
    private readonly memory: MemoryPressure = NO_PRESSURE,
  ) {}

  enqueue(request: LargeRequest, bytes: number, flow: FlowKey): void {
    this.#waiting.set(request, { ticket: this.#queue.push(flow, request, bytes), since: this.clock.now() });
    this.#admit();
  }

  /** Removes a request, because it has got its response or its client has disconnected. Idempotent. */
  release(request: LargeRequest): void {
    this.#dequeue(request);
    this.#bytes -= this.#admitted.get(request)?.bytes ?? 0;
    this.#admitted.delete(request);
    this.#admit();
  }

  #admit(): void {
    const bytesMax = this.memory.isUnderPressure ? PRESSURE_BYTES_MAX : this.bytesMax;
    for (let ticket = this.#queue.next; ticket !== undefined; ticket = this.#queue.next) {
      const { item: request, cost: bytes } = ticket;
      if (this.#bytes > 0 && this.#bytes + bytes > bytesMax) break;
      this.#queue.take(ticket);
      this.#waiting.delete(request);
      this.#admitted.set(request, { bytes, since: this.clock.now() });
      this.#bytes += bytes;
      request.admit(bytes);
    }
    if (this.#waiting.size > 0) this.#timer ??= this.clock.setTimer(CHECK_INTERVAL_MS, () => this.#check());
  }

  #dequeue(request: LargeRequest): void {
    const ticket = this.#waiting.get(request)?.ticket;
    if (ticket !== undefined) this.#queue.remove(ticket);
    this.#waiting.delete(request);
  }

  #check(): void {
    this.#timer = undefined;
    const now = this.clock.now();
    for (const [request, { since }] of this.#admitted)
      if (request.isIncomplete && now - since >= ARRIVAL_TIMEOUT_MS) this.release(request);
    for (const [request, { since }] of this.#waiting) {
      if (now - since < WAIT_MS_MAX) break;
      this.#dequeue(request);
      request.giveUp("too-many");
    }
    this.#admit();
  }
}

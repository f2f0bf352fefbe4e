import { setMaxListeners } from "node:events";
import type { Timer } from "@quorate/base";
import { clientClosed, QuorateError } from "../errors";
import type { Lease } from "../kv/lease";
import type { QueueContext } from "./queue-context";

/** For so long a lease is kept that holds no job. */
const UNUSED_MS = 10_000;
/** How often in a TTL the lease checks that its process runs. */
const BEATS = 10;

/** The lease of all jobs that one queue object has taken. It ends with the client, or when it isn't used any more. */
export class WorkerLease implements AsyncDisposable {
  readonly #over = new AbortController();
  #users = 0;
  #unused: Timer | undefined;
  #beat: Timer | undefined;
  #beatAt: number;
  #frozeAt = -Infinity;

  constructor(
    private readonly lease: Lease,
    private readonly context: QueueContext,
  ) {
    setMaxListeners(0, this.over); // each job listens
    lease.lost.addEventListener("abort", () => this.end(lease.lost.reason), { once: true });
    context.opened(this);
    this.#beatAt = context.clock.now();
    this.#beatLater();
    this.#endLater();
  }

  get id(): bigint {
    return this.lease.id;
  }

  /** Aborted when the lease has ended. */
  get over(): AbortSignal {
    return this.#over.signal;
  }

  /** True if the lease has ended because the client was closed. */
  get hasEndedWithClient(): boolean {
    const reason: unknown = this.over.reason;
    return reason instanceof QuorateError && reason.code === "CANCELLED";
  }

  /** Also compares the clock, since a process that was frozen gets the signal late. */
  get isAlive(): boolean {
    return !this.over.aborted && this.lease.remainingMs > 0;
  }

  /**
   * True if this process has lately stood still for so long that it missed a renewal. A handler may have blocked it, and would do so again.
   * So the loss of the lease then counts against its jobs, unlike an outage.
   */
  get hasFrozen(): boolean {
    this.#noteBeat();
    return this.context.clock.now() - this.#frozeAt < this.#ttlMs;
  }

  /** Keeps the lease until the result is disposed of, which must happen once. */
  use(): Disposable {
    this.#users += 1;
    this.#unused?.cancel();
    return {
      [Symbol.dispose]: () => {
        this.#users -= 1;
        if (this.#users === 0 && !this.over.aborted) this.#endLater();
      },
    };
  }

  /** Gives up all jobs of the lease. */
  end(reason: unknown): void {
    if (this.over.aborted) return;
    this.#unused?.cancel();
    this.#beat?.cancel();
    this.context.ended(this);
    this.#over.abort(reason);
    // The jobs excuse their takes first, so that no other worker finds them abandoned. If the revocation fails, the lease expires.
    this.context.looseEnds
      .settled(this.#ttlMs)
      .then(() => this.context.spans.inBackground(() => this.lease.revoke()))
      .catch(() => undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.end(clientClosed());
    return Promise.resolve();
  }

  get #ttlMs(): number {
    return this.lease.ttlSeconds * 1000;
  }

  #beatLater(): void {
    this.#beat = this.context.clock.setTimer(this.#ttlMs / BEATS, () => {
      this.#noteBeat();
      this.#beatLater();
    });
  }

  #noteBeat(): void {
    const now = this.context.clock.now();
    if (now - this.#beatAt > this.#ttlMs / 3) this.#frozeAt = now;
    this.#beatAt = now;
  }

  #endLater(): void {
    this.#unused = this.context.clock.setTimer(UNUSED_MS, () => this.end(undefined));
  }
}

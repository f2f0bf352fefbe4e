import { setMaxListeners } from "node:events";
import type { Timer } from "@quorate/base";
import { clientClosedError, QuorateError } from "../errors";
import type { Lease } from "../kv/lease";
import type { QueueContext } from "./queue-context";

/** How long a lease that holds no job is kept before it is revoked. */
const IDLE_REVOKE_MS = 10_000;
/** How many times per TTL a timer checks that the process has not stalled. */
const STALL_CHECKS_PER_TTL = 10;

/**
 * The lease of all jobs that one `Queue` object has taken. The lease ends when the client is closed, or when
 * it has been unused for a while.
 */
export class WorkerLease implements AsyncDisposable {
  readonly #endController = new AbortController();
  #useCount = 0;
  #idleTimer: Timer | undefined;
  #stallCheckTimer: Timer | undefined;
  #lastStallCheckAt: number;
  #lastStalledAt = -Infinity;

  constructor(
    private readonly lease: Lease,
    private readonly context: QueueContext,
  ) {
    setMaxListeners(0, this.over); // each taken job adds a listener
    lease.lost.addEventListener("abort", () => this.end(lease.lost.reason), { once: true });
    context.opened(this);
    this.#lastStallCheckAt = context.clock.now();
    this.#scheduleStallCheck();
    this.#scheduleIdleEnd();
  }

  get id(): bigint {
    return this.lease.id;
  }

  /** Aborted when the lease has ended. */
  get over(): AbortSignal {
    return this.#endController.signal;
  }

  /** True if the lease has ended because the client was closed. */
  get hasEndedWithClient(): boolean {
    const reason: unknown = this.over.reason;
    return reason instanceof QuorateError && reason.code === "CANCELLED";
  }

  /**
   * True while the lease certainly exists. The clock is checked too, because a process that was suspended
   * gets the `lost` signal late.
   */
  get isAlive(): boolean {
    return !this.over.aborted && this.lease.remainingMs > 0;
  }

  /**
   * True if this process has recently stalled for so long that it missed a lease renewal. A job's handler may
   * have blocked the event loop, and would do so again. So if the lease is lost after a stall, each held job
   * uses up an attempt. A lease that is lost in an outage costs no attempt.
   */
  get hasFrozen(): boolean {
    this.#checkForStall();
    return this.context.clock.now() - this.#lastStalledAt < this.#ttlMs;
  }

  /**
   * Keeps the lease from being revoked as idle until the result is disposed of. Dispose of the result exactly
   * once.
   */
  use(): Disposable {
    this.#useCount += 1;
    this.#idleTimer?.cancel();
    return {
      [Symbol.dispose]: () => {
        this.#useCount -= 1;
        if (this.#useCount === 0 && !this.over.aborted) this.#scheduleIdleEnd();
      },
    };
  }

  /** Ends the lease, so that this worker loses all jobs that the lease holds. */
  end(reason: unknown): void {
    if (this.over.aborted) return;
    this.#idleTimer?.cancel();
    this.#stallCheckTimer?.cancel();
    this.context.ended(this);
    this.#endController.abort(reason);
    // Revoke the lease only after the jobs have been requeued, so that no other worker finds them abandoned.
    // If the revocation fails, the lease expires.
    this.context.looseEnds
      .settled(this.#ttlMs)
      .then(() => this.context.spans.inBackground(() => this.lease.revoke()))
      .catch(() => undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.end(clientClosedError());
    return Promise.resolve();
  }

  get #ttlMs(): number {
    return this.lease.ttlSeconds * 1000;
  }

  #scheduleStallCheck(): void {
    this.#stallCheckTimer = this.context.clock.setTimer(this.#ttlMs / STALL_CHECKS_PER_TTL, () => {
      this.#checkForStall();
      this.#scheduleStallCheck();
    });
  }

  #checkForStall(): void {
    const now = this.context.clock.now();
    if (now - this.#lastStallCheckAt > this.#ttlMs / 3) this.#lastStalledAt = now;
    this.#lastStallCheckAt = now;
  }

  #scheduleIdleEnd(): void {
    this.#idleTimer = this.context.clock.setTimer(IDLE_REVOKE_MS, () => this.end(undefined));
  }
}

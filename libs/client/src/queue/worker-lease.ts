import { setMaxListeners } from "node:events";
import type { Timer } from "@quorate/base";
import { clientClosedError, QuorateError } from "../errors";
import type { Lease } from "../kv/lease";
import type { QueueContext } from "./queue-context";

/** How long a lease that holds no job is kept. */
const IDLE_REVOKE_MS = 10_000;
/** How many times per TTL a timer checks that the process has not stalled. */
const STALL_CHECKS_PER_TTL = 10;

/**
 * The lease of all jobs that one queue object has taken. It ends with the client, or when it isn't used any
 * more.
 */
export class WorkerLease implements AsyncDisposable {
  readonly #ended = new AbortController();
  #useCount = 0;
  #idleTimer: Timer | undefined;
  #stallCheckTimer: Timer | undefined;
  #lastStallCheckAt: number;
  #lastStalledAt = -Infinity;

  constructor(
    private readonly lease: Lease,
    private readonly context: QueueContext,
  ) {
    setMaxListeners(0, this.over); // each job listens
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
    return this.#ended.signal;
  }

  /** True if the lease has ended because the client was closed. */
  get hasEndedWithClient(): boolean {
    const reason: unknown = this.over.reason;
    return reason instanceof QuorateError && reason.code === "CANCELLED";
  }

  /**
   * True while the lease certainly exists. It also checks the clock, because a process that was suspended
   * gets the `lost` signal late.
   */
  get isAlive(): boolean {
    return !this.over.aborted && this.lease.remainingMs > 0;
  }

  /**
   * True if this process has recently stalled for so long that it missed a renewal. A handler may have
   * blocked the event loop, and would do so again. So the loss of the lease then uses up an attempt of its
   * jobs, unlike an outage.
   */
  get hasFrozen(): boolean {
    this.#checkForStall();
    return this.context.clock.now() - this.#lastStalledAt < this.#ttlMs;
  }

  /** Keeps the lease until the result is disposed of, which must happen once. */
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

  /** Gives up all jobs of the lease. */
  end(reason: unknown): void {
    if (this.over.aborted) return;
    this.#idleTimer?.cancel();
    this.#stallCheckTimer?.cancel();
    this.context.ended(this);
    this.#ended.abort(reason);
    // Wait until the jobs have given their attempts back, so that no other worker finds them abandoned. If
    // the revocation fails, the lease expires.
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

/**
 * Admission control: limits how many transactions run at once.
 *
 * A transaction reads and then commits. If all started at once under overload, the cluster would spend its
 * time on reads whose commits are never served. So a new transaction waits for a permit until earlier ones
 * have ended.
 *
 * The application's code in a transaction may take any time, and may even wait for another transaction. So a
 * permit is taken back from its holder if few calls are in flight, which shows that the holders aren't using
 * the cluster. A transaction that adds a job to a queue always keeps its permit: it waits only for the
 * cluster, and many such transactions share one call.
 */
import type { Clock, Timer } from "@quorate/base";
import { cancelledError, QuorateError, unsentTimeoutError } from "../errors";
import type { Lane } from "./lane";

/**
 * The key of an internal option of `transact`. Its value is an admission control permit that the caller has
 * already acquired. The key is a symbol, so that applications can't set this option.
 */
export const PLACE = Symbol("place");

export interface AdmissionRequest {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /**
   * True if the transaction's permit must never be taken back. Set it only for a transaction that runs no
   * application code.
   */
  readonly keepsPlace?: boolean;
}

interface Waiter {
  readonly timeoutMs: number;
  readonly deadline: number;
  readonly admit: () => void;
  readonly expire: () => void;
}

/** A transaction keeps its permit for at least this long. */
const PERMIT_HOLD_MS_MIN = 50;
/** The number of round trips that a typical transaction takes, with a safety margin. */
const ROUND_TRIPS_PER_TRANSACTION = 4;

/** A semaphore for transactions, whose size follows the concurrency limits of reads and writes. */
export class Admission {
  readonly #waiters = new Set<Waiter>();
  /** The permits that can be reclaimed, with the time at which each was acquired, oldest first. */
  readonly #permits = new Map<Disposable, number>();
  /** The permits that are never reclaimed. */
  readonly #pinnedPermits = new Set<Disposable>();
  #admitTimer: Timer | undefined;
  #isUnlimited = false;

  constructor(
    private readonly waitersMax: number,
    /** The concurrency limiters for writes and reads. */
    private readonly lanes: { readonly writes: Lane; readonly reads: Lane },
    private readonly clock: Clock,
  ) {}

  /**
   * Acquires a permit, synchronously if one is free. Dispose of the permit when the transaction ends, or when
   * the transaction waits for something other than the cluster.
   *
   * @throws {QuorateError} The transaction has not begun: it has timed out, its signal was aborted, or too
   *   many transactions are waiting.
   */
  enter({
    timeoutMs,
    signal,
    keepsPlace: keepsPermit = false,
  }: AdmissionRequest): Disposable | Promise<Disposable> {
    if (this.#waiters.size === 0 && this.#tryFreePermit()) return this.#acquirePermit(keepsPermit);
    if (signal?.aborted === true) throw cancelledError(signal);
    if (this.#waiters.size >= this.waitersMax) {
      const message = `too many calls at once: ${this.#waiters.size} transactions have not begun yet`;
      throw new QuorateError("RESOURCE_EXHAUSTED", message, "definite");
    }
    return new Promise((resolve, reject) => {
      const stopWaiting = (): void => {
        this.#waiters.delete(waiter);
        timer.cancel();
        signal?.removeEventListener("abort", abort);
      };
      const abort = (): void => {
        stopWaiting();
        reject(cancelledError(signal!));
      };
      const expire = (): void => {
        stopWaiting();
        reject(unsentTimeoutError(`context deadline exceeded: ${QUEUED_BEHIND_OTHER_CALLS}`));
      };
      const timer = this.clock.setTimer(timeoutMs, expire);
      const admit = (): void => {
        stopWaiting();
        resolve(this.#acquirePermit(keepsPermit));
      };
      const waiter = { timeoutMs, deadline: this.clock.now() + timeoutMs, admit, expire };
      signal?.addEventListener("abort", abort, { once: true });
      this.#waiters.add(waiter);
      this.#scheduleTick();
    });
  }

  /**
   * Removes the limit and admits all waiting transactions, because the client is being closed. Each
   * transaction learns of the close from its first call.
   */
  open(): void {
    this.#isUnlimited = true;
    for (const waiter of this.#waiters) waiter.admit();
  }

  get #typicalDurationMs(): number {
    return ROUND_TRIPS_PER_TRANSACTION * (this.lanes.reads.latencyMs + this.lanes.writes.latencyMs);
  }

  /**
   * Returns whether a new transaction may have a permit. If all permits are taken, the oldest is taken back
   * if its holder seems idle. The number of permits is half the concurrency limit for calls, because a
   * transaction has about two calls in flight.
   */
  #tryFreePermit(): boolean {
    const { reads, writes } = this.lanes;
    const permitsMax = Math.min(reads.limit, writes.limit) / 2;
    if (this.#isUnlimited) return true;
    const internalCallCount = reads.steps + writes.steps;
    if (internalCallCount >= 2 * permitsMax) return false;
    if (this.#permits.size + this.#pinnedPermits.size < permitsMax) return true;
    if (this.#pinnedPermits.size >= permitsMax) return false;
    const [oldestPermit, takenAt] = this.#permits.entries().next().value!;
    // Many transactions may be waiting for one internal call, such as the grant of a lease that they share.
    // So while any internal call is pending, a permit may be held for longer.
    const holdMs = Math.max(PERMIT_HOLD_MS_MIN, internalCallCount === 0 ? 0 : this.#typicalDurationMs);
    return (
      2 * internalCallCount < permitsMax &&
      this.clock.now() - takenAt >= holdMs &&
      this.#permits.delete(oldestPermit)
    );
  }

  #acquirePermit(isPinned: boolean): Disposable {
    const permit: Disposable = {
      [Symbol.dispose]: () => {
        if (this.#permits.delete(permit) || this.#pinnedPermits.delete(permit)) this.#admitWaiting();
      },
    };
    if (isPinned) this.#pinnedPermits.add(permit);
    else this.#permits.set(permit, this.clock.now());
    return permit;
  }

  /**
   * Admits waiting transactions while permits are free. A transaction with too little time left to finish
   * fails at once. Without that rule, lasting overload would admit only transactions that are about to time
   * out, and none would succeed.
   */
  #admitWaiting(): void {
    for (const waiter of this.#waiters) {
      const neededMs = Math.min(this.#typicalDurationMs, waiter.timeoutMs / 2);
      if (waiter.deadline - this.clock.now() < neededMs) waiter.expire();
      else if (this.#tryFreePermit()) waiter.admit();
      else return;
    }
  }

  #scheduleTick(): void {
    this.#admitTimer ??= this.clock.setTimer(PERMIT_HOLD_MS_MIN, () => {
      this.#admitTimer = undefined;
      this.#admitWaiting();
      if (this.#waiters.size > 0) this.#scheduleTick();
    });
  }
}

/** The end of the timeout message of a call that was never sent. */
export const QUEUED_BEHIND_OTHER_CALLS =
  "it waited behind other calls of this client, which the cluster has not answered";

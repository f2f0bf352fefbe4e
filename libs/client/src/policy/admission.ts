/**
 * Limits how many transactions begin at once.
 *
 * A transaction reads and then commits. If all began at once under overload, the cluster would spend its time on reads whose commits
 * never get a turn. So a new transaction waits until earlier ones have ended.
 *
 * The function of a transaction may take any time, and may wait for another transaction. So places are taken back while their
 * holders leave the lanes unused. That doesn't hold for the adds of a queue: they wait only for the cluster, and many share one call.
 */
import type { Clock, Timer } from "@quorate/base";
import { cancelled, QuorateError, timedOutUnsent } from "../errors";
import type { Lane } from "./lane";

/** Gives `transact` a place that its caller has taken. A symbol, because it is no option for applications. */
export const PLACE = Symbol("place");

export interface AdmissionRequest {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** True if the transaction runs no code of the application. Its place is never taken back. */
  readonly keepsPlace?: boolean;
}

interface Waiter {
  readonly timeoutMs: number;
  readonly deadline: number;
  readonly admit: () => void;
  readonly expire: () => void;
}

/** A transaction keeps its place for at least this long. */
const PLACE_MS = 50;
/** The round trips of a usual transaction, with a margin. */
const ROUND_TRIPS = 4;

export class Admission {
  readonly #waiters = new Set<Waiter>();
  /** When each was taken, oldest first. */
  readonly #places = new Map<Disposable, number>();
  /** The places that are never taken back. */
  readonly #kept = new Set<Disposable>();
  #timer: Timer | undefined;
  #isOpen = false;

  constructor(
    private readonly waitersMax: number,
    private readonly lanes: { readonly writes: Lane; readonly reads: Lane },
    private readonly clock: Clock,
  ) {}

  /**
   * Returns a place, at once if one is free. Dispose of it when the transaction ends, or waits for something else than the cluster.
   *
   * @throws {QuorateError} The transaction has not begun: its time is over, its signal was aborted, or too many wait.
   */
  enter({ timeoutMs, signal, keepsPlace = false }: AdmissionRequest): Disposable | Promise<Disposable> {
    if (this.#waiters.size === 0 && this.#hasRoom()) return this.#takePlace(keepsPlace);
    if (signal?.aborted === true) throw cancelled(signal);
    if (this.#waiters.size >= this.waitersMax) {
      const message = `too many calls at once: ${this.#waiters.size} transactions have not begun yet`;
      throw new QuorateError("RESOURCE_EXHAUSTED", message, "definite");
    }
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        this.#waiters.delete(waiter);
        timer.cancel();
        signal?.removeEventListener("abort", abort);
      };
      const abort = (): void => (leave(), reject(cancelled(signal!)));
      const expire = (): void => {
        leave();
        reject(timedOutUnsent(`context deadline exceeded: ${BEHIND_OTHERS}`));
      };
      const timer = this.clock.setTimer(timeoutMs, expire);
      const admit = (): void => (leave(), resolve(this.#takePlace(keepsPlace)));
      const waiter = { timeoutMs, deadline: this.clock.now() + timeoutMs, admit, expire };
      signal?.addEventListener("abort", abort, { once: true });
      this.#waiters.add(waiter);
      this.#tickLater();
    });
  }

  /** Lets all transactions begin. The client is being closed, which they learn from their first call. */
  open(): void {
    this.#isOpen = true;
    for (const waiter of this.#waiters) waiter.admit();
  }

  get #usualMs(): number {
    return ROUND_TRIPS * (this.lanes.reads.latencyMs + this.lanes.writes.latencyMs);
  }

  /** A transaction has about two calls in flight, so half as many may run. */
  #hasRoom(): boolean {
    const { reads, writes } = this.lanes;
    const limit = Math.min(reads.limit, writes.limit) / 2;
    if (this.#isOpen) return true;
    const steps = reads.steps + writes.steps;
    if (steps >= 2 * limit) return false;
    if (this.#places.size + this.#kept.size < limit) return true;
    if (this.#kept.size >= limit) return false;
    const [oldest, takenAt] = this.#places.entries().next().value!;
    // Many transactions may wait for one step, such as the grant of a lease that they share.
    const keptMs = Math.max(PLACE_MS, steps === 0 ? 0 : this.#usualMs);
    return 2 * steps < limit && this.clock.now() - takenAt >= keptMs && this.#places.delete(oldest);
  }

  #takePlace(isKept: boolean): Disposable {
    const place: Disposable = {
      [Symbol.dispose]: () => {
        if (this.#places.delete(place) || this.#kept.delete(place)) this.#admitWaiting();
      },
    };
    if (isKept) this.#kept.add(place);
    else this.#places.set(place, this.clock.now());
    return place;
  }

  /** Ends those that have too little time left, for the same reason as a lane does. */
  #admitWaiting(): void {
    for (const waiter of this.#waiters) {
      const neededMs = Math.min(this.#usualMs, waiter.timeoutMs / 2);
      if (waiter.deadline - this.clock.now() < neededMs) waiter.expire();
      else if (this.#hasRoom()) waiter.admit();
      else return;
    }
  }

  #tickLater(): void {
    this.#timer ??= this.clock.setTimer(PLACE_MS, () => {
      this.#timer = undefined;
      this.#admitWaiting();
      if (this.#waiters.size > 0) this.#tickLater();
    });
  }
}

/** The end of the message of a call that was never sent. */
export const BEHIND_OTHERS =
  "it waited behind other calls of this client, which the cluster has not answered";

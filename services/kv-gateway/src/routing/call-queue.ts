import { Deque, type Instant, invariant } from "@quorate/base";
import { BATCH_COST } from "@quorate/fair";
import type { MemoryPressure } from "@quorate/memory";
import type { CallKind, RoutedCall } from "../call/routed-call";
import { CallCosts } from "./call-costs";
import { FairCallQueue } from "./fair-call-queue";

export interface CallQueueOptions {
  /**
   * The maximum number of queued calls. Beyond it, the client with the largest share of the queue gets "too
   * many requests".
   */
  readonly callsMax: number;
  /**
   * The maximum total size of the queued requests. Beyond it, the client with the largest share of the queue
   * gets "too many requests".
   */
  readonly bytesMax: number;
  /** The maximum number of calls in one batch. */
  readonly batchCallsMax: number;
  /** The maximum total size of the requests in one batch. A larger request is sent in a batch of its own. */
  readonly batchBytesMax: number;
  /** If set, the queue has a lower size limit while the process is short of memory. */
  readonly memory?: MemoryPressure | undefined;
}

/**
 * While memory is short, the queue holds at most `bytesMax` bytes. Each call then counts with the size of its
 * request plus `callBytes` of overhead.
 */
const LIMITS_UNDER_PRESSURE = { bytesMax: 6 * 1024 * 1024, callBytes: 4 * 1024 };
/** A queue counts as filling up when it is above this fraction of its call limit or its byte limit. */
const FILLING_FRACTION = 1 / 16;
/** The kinds of calls that free memory, so a shortage never refuses them. */
const MEMORY_FREEING_KINDS: ReadonlySet<CallKind> = new Set([
  "delete-range",
  "compact",
  "lease-revoke",
  "alarm",
]);

/** The limit that a call has run into. */
export type QueueLimit = "memory" | "waiting-requests";

/**
 * Holds the calls that wait to be sent, and splits them into batches. If one batch can't take all calls, they
 * are queued fairly by client.
 */
export class CallQueue<C extends RoutedCall> {
  /** Estimates how much work each call will cause at a member, for sizing batches and for fair queuing. */
  readonly costs = new CallCosts();
  /** Calls of refused batches. They are sent again before all others. */
  #requeuedCalls: C[] = [];
  readonly #fairQueue = new FairCallQueue<C>();
  /**
   * The newest calls, in arrival order. They move to `#fairQueue` only if they don't fit into the next batch,
   * so fair queuing costs nothing while there is no backlog.
   */
  readonly #newCalls = new Deque<C>();
  #queuedBytes = 0;

  /** @param refuse Called for each call that is rejected or evicted because the queue is full. */
  constructor(
    private readonly options: CallQueueOptions,
    private readonly refuse: (call: C, limit: QueueLimit) => void,
  ) {}

  get size(): number {
    return this.#requeuedCalls.length + this.#fairQueue.size + this.#newCalls.size;
  }

  /**
   * An early warning of overload: true if the queue is above `FILLING_FRACTION` of a limit, or if memory is
   * short.
   */
  get isFilling(): boolean {
    const { callsMax, bytesMax, memory } = this.options;
    const fillFraction = Math.max(this.size / callsMax, this.#queuedBytes / bytesMax);
    return fillFraction > FILLING_FRACTION || memory?.isUnderPressure === true;
  }

  /** The calls of refused batches that wait to be sent again, in the order in which they were first sent. */
  get requeued(): readonly C[] {
    return this.#requeuedCalls;
  }

  /** The client to which all calls in the fair queue belong, if there is only one. */
  get onlyClient(): string | undefined {
    return this.#fairQueue.onlyClient;
  }

  /**
   * Adds a call. If the queue is full, calls of the client with the largest share are evicted. That may be
   * the client of this call.
   */
  push(call: C): void {
    this.options.memory?.recordAllocation(call.bytes.length);
    this.#newCalls.push(call);
    this.#queuedBytes += call.bytes.length;
    // Evict only as many bytes as the new call needs. Calls that were accepted before memory became short may
    // stay, even if the queue is still over its lower limit.
    for (let bytesToFree = call.bytes.length + LIMITS_UNDER_PRESSURE.callBytes; bytesToFree > 0;) {
      const limit = this.#findExceededLimit(call);
      if (limit === undefined) return;
      this.#moveNewCallsToFairQueue();
      const evictedCall = this.#fairQueue.takeLargest();
      if (evictedCall === undefined) return;
      this.#queuedBytes -= evictedCall.bytes.length;
      bytesToFree -= evictedCall.bytes.length + LIMITS_UNDER_PRESSURE.callBytes;
      if (!evictedCall.settled) this.refuse(evictedCall, limit);
    }
  }

  /**
   * Returns the calls of a refused batch to the head of the queue. The limits don't apply, since the calls
   * were accepted before.
   */
  requeue(calls: readonly C[]): void {
    for (const call of calls) this.#queuedBytes += call.bytes.length;
    this.#requeuedCalls = [...calls, ...this.#requeuedCalls].sort((a, b) => a.sendSequence - b.sendSequence);
  }

  /**
   * Removes and returns the calls for the next batch. Calls that have already ended are dropped. The result
   * is empty if no call is waiting.
   */
  takeBatch(callsMax = this.options.batchCallsMax, costMax: number = BATCH_COST.max): C[] {
    const remainingCapacity = { calls: callsMax, bytes: this.options.batchBytesMax, cost: costMax };
    if (this.size === this.#newCalls.size && this.#doNewCallsFit(remainingCapacity)) {
      this.#queuedBytes = 0;
      return this.#newCalls.drain().filter(isPending);
    }
    const tryAddToBatch = (call: C, cost: number): boolean => {
      const fits =
        remainingCapacity.calls > 0 &&
        call.bytes.length <= remainingCapacity.bytes &&
        cost <= remainingCapacity.cost;
      if (!fits && remainingCapacity.calls < callsMax) return false;
      remainingCapacity.calls -= 1;
      remainingCapacity.bytes -= call.bytes.length;
      remainingCapacity.cost -= cost;
      return true;
    };
    const firstIndexNotFitting = this.#requeuedCalls.findIndex(
      (call) => !call.settled && !tryAddToBatch(call, this.costs.estimate(call)),
    );
    const requeued = this.#requeuedCalls.splice(
      0,
      firstIndexNotFitting < 0 ? Infinity : firstIndexNotFitting,
    );
    this.#moveNewCallsToFairQueue();
    const batchCalls =
      firstIndexNotFitting < 0 ? requeued.concat(this.#fairQueue.takeWhile(tryAddToBatch)) : requeued;
    for (const call of batchCalls) this.#queuedBytes -= call.bytes.length;
    invariant(this.#queuedBytes >= 0, "a call leaves the queue once");
    return batchCalls.filter(isPending);
  }

  /**
   * Removes the calls whose deadline has passed. O(size log size).
   *
   * @returns The expired calls, and the earliest deadline of the others.
   */
  takeExpired(now: Instant): { expired: C[]; next: Instant } {
    const expired: C[] = [];
    let nextDeadline = Infinity;
    const shouldRemove = (call: C): boolean => {
      if (!call.settled && call.deadline > now) {
        nextDeadline = Math.min(nextDeadline, call.deadline);
        return false;
      }
      if (!call.settled) expired.push(call);
      this.#queuedBytes -= call.bytes.length;
      return true;
    };
    this.#requeuedCalls = this.#requeuedCalls.filter((call) => !shouldRemove(call));
    this.#fairQueue.removeWhere(shouldRemove);
    for (const call of this.#newCalls.drain()) if (!shouldRemove(call)) this.#newCalls.push(call);
    return { expired, next: nextDeadline };
  }

  #findExceededLimit(call: C): QueueLimit | undefined {
    const { callsMax, bytesMax, memory } = this.options;
    const { size } = this;
    if (size === 1) return undefined;
    if (size > callsMax || this.#queuedBytes > bytesMax) return "waiting-requests";
    if (memory?.isUnderPressure !== true || MEMORY_FREEING_KINDS.has(call.kind)) return undefined;
    return this.#queuedBytes + size * LIMITS_UNDER_PRESSURE.callBytes > LIMITS_UNDER_PRESSURE.bytesMax
      ? "memory"
      : undefined;
  }

  #doNewCallsFit(limits: { readonly calls: number; readonly bytes: number; readonly cost: number }): boolean {
    const { size } = this.#newCalls;
    if (size <= 1) return true;
    if (size > limits.calls || this.#queuedBytes > limits.bytes) return false;
    let cost = 0;
    for (const call of this.#newCalls) cost += this.costs.estimate(call);
    return cost <= limits.cost;
  }

  #moveNewCallsToFairQueue(): void {
    for (const call of this.#newCalls.drain()) this.#fairQueue.push(call, this.costs.estimate(call));
  }
}

function isPending(call: RoutedCall): boolean {
  return !call.settled;
}

import { Deque, type Instant, invariant } from "@quorate/base";
import { BATCH_COST } from "@quorate/fair";
import type { MemoryPressure } from "@quorate/memory";
import type { CallKind, RoutedCall } from "../call/routed-call";
import { CallCosts } from "./call-costs";
import { FairCallQueue } from "./fair-call-queue";

export interface CallQueueOptions {
  /**
   * Calls that may wait. Beyond this number, the client with the largest share of the queue gets "too many
   * requests".
   */
  readonly callsMax: number;
  /**
   * The bytes of requests that may wait. Beyond them, the client with the largest share of the queue is
   * refused too.
   */
  readonly bytesMax: number;
  /** Calls in one batch. */
  readonly batchCallsMax: number;
  /** Bytes of requests in one batch. A single larger request makes a batch of its own. */
  readonly batchBytesMax: number;
  /** Set if the queue holds less while memory is short. */
  readonly memory?: MemoryPressure | undefined;
}

/** The queue's limit while memory is short, and the memory that a call takes besides its request. */
const UNDER_PRESSURE = { bytesMax: 6 * 1024 * 1024, callBytes: 4 * 1024 };
/** The fraction of its limits above which a queue counts as filling up. */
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
  readonly costs = new CallCosts();
  /** Calls of refused batches. They are sent again before all others. */
  #requeued: C[] = [];
  readonly #fairQueue = new FairCallQueue<C>();
  /**
   * The newest calls. They move to `#fairQueue` only if they must wait, so a gateway without a backlog pays
   * nothing for fairness.
   */
  readonly #fresh = new Deque<C>();
  #bytes = 0;

  /** @param refuse Called for each call that is rejected or evicted because the queue is full. */
  constructor(
    private readonly options: CallQueueOptions,
    private readonly refuse: (call: C, limit: QueueLimit) => void,
  ) {}

  get size(): number {
    return this.#requeued.length + this.#fairQueue.size + this.#fresh.size;
  }

  /** True long before the queue is full. */
  get isFilling(): boolean {
    const { callsMax, bytesMax, memory } = this.options;
    const fillFraction = Math.max(this.size / callsMax, this.#bytes / bytesMax);
    return fillFraction > FILLING_FRACTION || memory?.isUnderPressure === true;
  }

  /** The calls of refused batches that wait, in the order in which they were first sent. */
  get requeued(): readonly C[] {
    return this.#requeued;
  }

  /** The client to which all calls in the fair queue belong, if there is only one. */
  get onlyClient(): string | undefined {
    return this.#fairQueue.onlyClient;
  }

  /**
   * Adds a call. If the queue is full, calls of the largest consumer are evicted, which may be the sender of
   * this call.
   */
  push(call: C): void {
    this.options.memory?.recordAllocation(call.bytes.length);
    this.#fresh.push(call);
    this.#bytes += call.bytes.length;
    // Calls that were accepted before memory got short may stay: no more is evicted than the new call needs.
    for (let bytesToFree = call.bytes.length + UNDER_PRESSURE.callBytes; bytesToFree > 0;) {
      const limit = this.#exceededBy(call);
      if (limit === undefined) return;
      this.#moveFreshToFairQueue();
      const largest = this.#fairQueue.takeLargest();
      if (largest === undefined) return;
      this.#bytes -= largest.bytes.length;
      bytesToFree -= largest.bytes.length + UNDER_PRESSURE.callBytes;
      if (!largest.settled) this.refuse(largest, limit);
    }
  }

  /**
   * Returns the calls of a refused batch to the head of the queue. The limits don't apply, since the calls
   * were accepted before.
   */
  requeue(calls: readonly C[]): void {
    for (const call of calls) this.#bytes += call.bytes.length;
    this.#requeued = [...calls, ...this.#requeued].sort((a, b) => a.sendSequence - b.sendSequence);
  }

  /** Takes the next batch, without settled calls. It is empty if nothing waits. */
  takeBatch(callsMax = this.options.batchCallsMax, costMax: number = BATCH_COST.max): C[] {
    const remaining = { calls: callsMax, bytes: this.options.batchBytesMax, cost: costMax };
    if (this.size === this.#fresh.size && this.#freshCallsFit(remaining)) {
      this.#bytes = 0;
      return this.#fresh.drain().filter(isPending);
    }
    const accepts = (call: C, cost: number): boolean => {
      const fits = remaining.calls > 0 && call.bytes.length <= remaining.bytes && cost <= remaining.cost;
      if (!fits && remaining.calls < callsMax) return false;
      remaining.calls -= 1;
      remaining.bytes -= call.bytes.length;
      remaining.cost -= cost;
      return true;
    };
    const firstUnfitting = this.#requeued.findIndex(
      (call) => !call.settled && !accepts(call, this.costs.estimate(call)),
    );
    const requeued = this.#requeued.splice(0, firstUnfitting < 0 ? Infinity : firstUnfitting);
    this.#moveFreshToFairQueue();
    const taken = firstUnfitting < 0 ? requeued.concat(this.#fairQueue.takeWhile(accepts)) : requeued;
    for (const call of taken) this.#bytes -= call.bytes.length;
    invariant(this.#bytes >= 0, "a call leaves the queue once");
    return taken.filter(isPending);
  }

  /**
   * Removes the calls whose deadline has passed. O(size log size).
   *
   * @returns The expired calls, and the earliest deadline of the others.
   */
  takeExpired(now: Instant): { expired: C[]; next: Instant } {
    const expired: C[] = [];
    let next = Infinity;
    const shouldRemove = (call: C): boolean => {
      if (!call.settled && call.deadline > now) {
        next = Math.min(next, call.deadline);
        return false;
      }
      if (!call.settled) expired.push(call);
      this.#bytes -= call.bytes.length;
      return true;
    };
    this.#requeued = this.#requeued.filter((call) => !shouldRemove(call));
    this.#fairQueue.removeWhere(shouldRemove);
    for (const call of this.#fresh.drain()) if (!shouldRemove(call)) this.#fresh.push(call);
    return { expired, next };
  }

  #exceededBy(call: C): QueueLimit | undefined {
    const { callsMax, bytesMax, memory } = this.options;
    const { size } = this;
    if (size === 1) return undefined;
    if (size > callsMax || this.#bytes > bytesMax) return "waiting-requests";
    if (memory?.isUnderPressure !== true || MEMORY_FREEING_KINDS.has(call.kind)) return undefined;
    return this.#bytes + size * UNDER_PRESSURE.callBytes > UNDER_PRESSURE.bytesMax ? "memory" : undefined;
  }

  #freshCallsFit(limits: { readonly calls: number; readonly bytes: number; readonly cost: number }): boolean {
    const { size } = this.#fresh;
    if (size <= 1) return true;
    if (size > limits.calls || this.#bytes > limits.bytes) return false;
    let cost = 0;
    for (const call of this.#fresh) cost += this.costs.estimate(call);
    return cost <= limits.cost;
  }

  #moveFreshToFairQueue(): void {
    for (const call of this.#fresh.drain()) this.#fairQueue.push(call, this.costs.estimate(call));
  }
}

function isPending(call: RoutedCall): boolean {
  return !call.settled;
}

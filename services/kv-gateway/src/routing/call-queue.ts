import { Deque, type Instant } from "@quorate/base";
import type { RoutedCall } from "../call/routed-call";

export interface CallQueueOptions {
  /** Calls that may wait. One more fails with "too many requests". */
  readonly callsMax: number;
  /** Bytes of requests that may wait. A call that exceeds them fails in the same way. */
  readonly bytesMax: number;
  /** Calls in one batch. */
  readonly batchCallsMax: number;
  /** Bytes of requests in one batch. A single larger request makes a batch of its own. */
  readonly batchBytesMax: number;
}

/** Calls that wait to be sent, in order of arrival. It splits them into batches. */
export class CallQueue<C extends RoutedCall> {
  /** Calls of refused batches. They are sent again before `#waiting`. */
  #returned: C[] = [];
  readonly #waiting = new Deque<C>();
  #bytes = 0;

  constructor(private readonly options: CallQueueOptions) {}

  get size(): number {
    return this.#returned.length + this.#waiting.size;
  }

  /** @returns false if the queue is full; the call is not kept. */
  push(call: C): boolean {
    const { callsMax, bytesMax } = this.options;
    if (this.size >= callsMax || (this.#bytes > 0 && this.#bytes + call.bytes.length > bytesMax))
      return false;
    this.#bytes += call.bytes.length;
    this.#waiting.push(call);
    return true;
  }

  /**
   * Returns the calls of a refused batch to the head of the queue. The limits don't apply, since the calls were accepted
   * before.
   */
  putBack(calls: readonly C[]): void {
    for (const call of calls) this.#bytes += call.bytes.length;
    this.#returned = [...calls, ...this.#returned];
  }

  /** Takes the next batch, without settled calls. It is empty if nothing waits. */
  takeBatch(callsMax = this.options.batchCallsMax): C[] {
    const batch: C[] = [];
    let bytes = 0;
    for (let call = this.#peek(); call !== undefined; call = this.#peek()) {
      if (!call.settled) {
        if (batch.length >= callsMax) break;
        if (batch.length > 0 && bytes + call.bytes.length > this.options.batchBytesMax) break;
        batch.push(call);
        bytes += call.bytes.length;
      }
      this.#drop(call);
    }
    return batch;
  }

  /** Removes and returns the calls whose deadline has passed. O(size). */
  takeExpired(now: Instant): C[] {
    const expired: C[] = [];
    for (const call of this.takeAll()) {
      if (call.settled) continue;
      if (call.deadline <= now) {
        expired.push(call);
        continue;
      }
      this.#waiting.push(call);
      this.#bytes += call.bytes.length;
    }
    return expired;
  }

  takeAll(): C[] {
    const all = [...this.#returned, ...this.#waiting.drain()];
    this.#returned = [];
    this.#bytes = 0;
    return all;
  }

  *[Symbol.iterator](): Iterator<C> {
    yield* this.#returned;
    yield* this.#waiting;
  }

  #peek(): C | undefined {
    return this.#returned[0] ?? this.#waiting.peek();
  }

  #drop(call: C): void {
    // Only refused calls are in this array, so it is short and `shift` is cheap.
    if (this.#returned.length > 0) this.#returned.shift();
    else this.#waiting.shift();
    this.#bytes -= call.bytes.length;
  }
}

import { Deque, type Instant, invariant } from "@quorate/base";
import { BATCH_COST } from "@quorate/fair";
import type { MemoryPressure } from "@quorate/memory";
import type { CallKind, RoutedCall } from "../call/routed-call";
import { CallCosts } from "./call-costs";
import { CallTurns } from "./call-turns";

export interface CallQueueOptions {
  /** Calls that may wait. Beyond this number, the client with the largest share of the queue gets "too many requests". */
  readonly callsMax: number;
  /** Bytes of requests that may wait, in the same way. */
  readonly bytesMax: number;
  /** Calls in one batch. */
  readonly batchCallsMax: number;
  /** Bytes of requests in one batch. A single larger request makes a batch of its own. */
  readonly batchBytesMax: number;
  /** Set if the queue holds less while memory is short. */
  readonly memory?: MemoryPressure | undefined;
}

/** What may wait while memory is short, and what a call takes besides its request. */
const SHORT = { bytesMax: 6 * 1024 * 1024, callBytes: 4 * 1024 };
const FILLING_PART = 1 / 16;
/** These free memory, so a shortage never refuses them. */
const FREEING: ReadonlySet<CallKind> = new Set(["delete-range", "compact", "lease-revoke", "alarm"]);

/** The limit that a call has run into. */
export type QueueLimit = "memory" | "waiting-requests";

/** Holds the calls that wait to be sent, and splits them into batches. If one batch can't take all calls, their clients take turns. */
export class CallQueue<C extends RoutedCall> {
  readonly costs = new CallCosts();
  /** Calls of refused batches. They are sent again before all others. */
  #returned: C[] = [];
  readonly #turns = new CallTurns<C>();
  /** The newest calls. They join `#turns` only if they must wait, so a gateway without a backlog pays nothing for fairness. */
  readonly #fresh = new Deque<C>();
  #bytes = 0;

  /** @param refuse Called for each call that gets no place, or loses its place. */
  constructor(
    private readonly options: CallQueueOptions,
    private readonly refuse: (call: C, limit: QueueLimit) => void,
  ) {}

  get size(): number {
    return this.#returned.length + this.#turns.size + this.#fresh.size;
  }

  /** True long before the queue is full. */
  get isFilling(): boolean {
    const { callsMax, bytesMax, memory } = this.options;
    const part = Math.max(this.size / callsMax, this.#bytes / bytesMax);
    return part > FILLING_PART || memory?.isShort === true;
  }

  /** The calls of refused batches that wait, in the order in which they were first sent. */
  get returned(): readonly C[] {
    return this.#returned;
  }

  /** See {@link CallTurns.onlyClient}. */
  get onlyClient(): string | undefined {
    return this.#turns.onlyClient;
  }

  /** Adds a call. If the queue is full, the largest consumer makes room, which may be the sender of this call. */
  push(call: C): void {
    this.options.memory?.took(call.bytes.length);
    this.#fresh.push(call);
    this.#bytes += call.bytes.length;
    // Calls that were accepted before memory got short may stay: no more leaves than the new call needs.
    for (let owed = call.bytes.length + SHORT.callBytes; owed > 0;) {
      const limit = this.#exceededBy(call);
      if (limit === undefined) return;
      this.#sortFresh();
      const largest = this.#turns.takeLargest();
      if (largest === undefined) return;
      this.#bytes -= largest.bytes.length;
      owed -= largest.bytes.length + SHORT.callBytes;
      if (!largest.settled) this.refuse(largest, limit);
    }
  }

  /** Returns the calls of a refused batch to the head of the queue. The limits don't apply, since the calls were accepted before. */
  putBack(calls: readonly C[]): void {
    for (const call of calls) this.#bytes += call.bytes.length;
    this.#returned = [...calls, ...this.#returned].sort((a, b) => a.order - b.order);
  }

  /** Takes the next batch, without settled calls. It is empty if nothing waits. */
  takeBatch(callsMax = this.options.batchCallsMax, costMax: number = BATCH_COST.max): C[] {
    const room = { calls: callsMax, bytes: this.options.batchBytesMax, cost: costMax };
    if (this.size === this.#fresh.size && this.#freshFit(room)) {
      this.#bytes = 0;
      return this.#fresh.drain().filter(isOpen);
    }
    const accepts = (call: C, cost: number): boolean => {
      const fits = room.calls > 0 && call.bytes.length <= room.bytes && cost <= room.cost;
      if (!fits && room.calls < callsMax) return false;
      room.calls -= 1;
      room.bytes -= call.bytes.length;
      room.cost -= cost;
      return true;
    };
    const late = this.#returned.findIndex((call) => !call.settled && !accepts(call, this.costs.of(call)));
    const returned = this.#returned.splice(0, late < 0 ? Infinity : late);
    this.#sortFresh();
    const taken = late < 0 ? returned.concat(this.#turns.takeWhile(accepts)) : returned;
    for (const call of taken) this.#bytes -= call.bytes.length;
    invariant(this.#bytes >= 0, "a call leaves the queue once");
    return taken.filter(isOpen);
  }

  /** Removes the calls whose deadline has passed. @returns Them, and the earliest deadline of the others. O(size log size). */
  takeExpired(now: Instant): { expired: C[]; next: Instant } {
    const expired: C[] = [];
    let next = Infinity;
    const leaves = (call: C): boolean => {
      if (!call.settled && call.deadline > now) {
        next = Math.min(next, call.deadline);
        return false;
      }
      if (!call.settled) expired.push(call);
      this.#bytes -= call.bytes.length;
      return true;
    };
    this.#returned = this.#returned.filter((call) => !leaves(call));
    this.#turns.removeWhere(leaves);
    for (const call of this.#fresh.drain()) if (!leaves(call)) this.#fresh.push(call);
    return { expired, next };
  }

  #exceededBy(call: C): QueueLimit | undefined {
    const { callsMax, bytesMax, memory } = this.options;
    const { size } = this;
    if (size === 1) return undefined;
    if (size > callsMax || this.#bytes > bytesMax) return "waiting-requests";
    if (memory?.isShort !== true || FREEING.has(call.kind)) return undefined;
    return this.#bytes + size * SHORT.callBytes > SHORT.bytesMax ? "memory" : undefined;
  }

  #freshFit(room: { readonly calls: number; readonly bytes: number; readonly cost: number }): boolean {
    const { size } = this.#fresh;
    if (size <= 1) return true;
    if (size > room.calls || this.#bytes > room.bytes) return false;
    let cost = 0;
    for (const call of this.#fresh) cost += this.costs.of(call);
    return cost <= room.cost;
  }

  #sortFresh(): void {
    for (const call of this.#fresh.drain()) this.#turns.push(call, this.costs.of(call));
  }
}

function isOpen(call: RoutedCall): boolean {
  return !call.settled;
}

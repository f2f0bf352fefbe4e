import { BATCH_COST } from "@quorate/fair";
import type { KeyRange } from "@quorate/mvcc";
import type { Result } from "@quorate/wire";
import type { RoutedCall } from "../call/routed-call";
import { everyRange, prefixHash } from "./key-prefixes";

/**
 * The fixed cost of a request. Costs are in bytes: a request costs about as much as a kilobyte of payload,
 * and each operation of a transaction a quarter of that.
 */
const CALL_COST = 1024;
const OPERATION_COST = 256;
/** The rate at which a member's work time is converted to a cost in bytes. */
const COST_PER_MS = 64 * 1024;
/** A call above this cost is bulk work. */
export const BULK_COST = 16 * 1024;
/** The highest cost of a call. A higher one would keep the next call of its client waiting for too long. */
const COST_MAX = 16 * BATCH_COST.max;
/** How many costs are remembered, each for one connection and prefix. The oldest is evicted first. */
const LEARNED_MAX = 4096;
/**
 * All costs are forgotten after this many calls without bulk work, so that one list doesn't slow down every
 * later call.
 */
const CHEAP_CALLS_MAX = 20_000;

/**
 * Estimates what a call will cost. Its size doesn't tell how many rows it touches or how large its response
 * is. So it is expected to cost what the last call of its kind, connection and prefix did.
 */
export class CallCosts {
  /**
   * The learned costs by cost key. It has only those of bulk work, so that other calls usually need no
   * lookup.
   */
  readonly #learned = new Map<string, number>();
  /** The cost keys of calls with an `assumedCostUnlessCheap` whose last call was cheap. */
  readonly #cheapKeys = new Set<string>();
  #cheapCalls = 0;

  estimate(call: RoutedCall): number {
    const cost = call.bytes.length + CALL_COST + countOperations(call.request) * OPERATION_COST;
    const learned = this.#learned.size === 0 ? 0 : (this.#learned.get(costKeyOf(call)) ?? 0);
    const minimum =
      call.assumedCostUnlessCheap > 0 && !this.#cheapKeys.has(costKeyOf(call))
        ? call.assumedCostUnlessCheap
        : 0;
    return cost + Math.max(learned, minimum, Math.min(call.assumedCost, COST_MAX));
  }

  /**
   * Learns from the response to a batch.
   *
   * @param workMs The time in which the member applied or read the batch. The calls with ranges share it.
   */
  learn(calls: readonly RoutedCall[], results: readonly Result[], workMs: number): void {
    const ranges = workMs === 0 ? 0 : calls.filter(touchesManyKeys).length;
    for (let index = 0; index < calls.length; index += 1) {
      const call = calls[index]!;
      const result = results[index]!;
      // Reads report no cost, and no count shows the deleted rows that a range has passed. The member's time
      // shows both.
      const estimated =
        (result.ok ? result.bytes.length : 0) +
        (ranges > 0 && touchesManyKeys(call) ? (workMs * COST_PER_MS) / ranges : 0);
      const cost = Math.max(estimated, (result.cost?.bytes ?? 0) - call.bytes.length);
      if (call.assumedCostUnlessCheap > 0 && result.ok) this.#recordCheapness(costKeyOf(call), cost);
      if (cost > BULK_COST) this.#remember(costKeyOf(call), Math.min(cost, COST_MAX));
      else if (this.#learned.size > 0) this.#forget(costKeyOf(call));
    }
  }

  #recordCheapness(costKey: string, cost: number): void {
    if (this.#cheapKeys.size >= LEARNED_MAX) this.#cheapKeys.clear();
    if (cost > BULK_COST) this.#cheapKeys.delete(costKey);
    else this.#cheapKeys.add(costKey);
  }

  #forget(costKey: string): void {
    this.#learned.delete(costKey);
    this.#cheapCalls += 1;
    if (this.#cheapCalls > CHEAP_CALLS_MAX) this.#learned.clear();
  }

  #remember(costKey: string, cost: number): void {
    this.#cheapCalls = 0;
    this.#learned.set(costKey, cost);
    if (this.#learned.size > LEARNED_MAX) this.#learned.delete(this.#learned.keys().next().value!);
  }
}

function costKeyOf(call: RoutedCall): string {
  return `${call.address} ${call.kind} ${prefixHash(call.key, 2)} ${touchesManyKeys(call)}`;
}

export function touchesManyKeys({ kind, request }: RoutedCall): boolean {
  return request === undefined ? kind === "lease-revoke" : !everyRange(request, isOneKey);
}

function isOneKey({ rangeEnd }: Partial<KeyRange>): boolean {
  return rangeEnd === undefined || rangeEnd.length === 0;
}

function countOperations(request: RoutedCall["request"]): number {
  if (request === undefined || !("compare" in request)) return 0;
  return request.compare.length + Math.max(request.success.length, request.failure.length);
}

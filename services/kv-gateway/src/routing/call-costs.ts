import { BATCH_COST } from "@quorate/fair";
import type { KeyRange } from "@quorate/mvcc";
import type { Result } from "@quorate/wire";
import type { RoutedCall } from "../call/routed-call";
import { everyRange, prefixHash } from "./key-prefixes";

/**
 * The fixed cost of a request. A cost is an estimate of a member's work, measured in bytes of payload, and is
 * used to size batches and for fair queuing. The overhead of one request equals about 1 KiB of payload.
 */
const FIXED_CALL_COST = 1024;
/** The additional cost of each compare and operation in a transaction. */
const TXN_OPERATION_COST = 256;
/** Converts a member's work time to a cost: one millisecond of work counts as this many bytes of payload. */
const COST_PER_MS = 64 * 1024;
/** A call with a higher cost than this counts as bulk work, such as a large range or delete. */
export const BULK_COST = 16 * 1024;
/**
 * The upper limit for a call's estimated cost. With a higher cost, the fair queue would delay the client's
 * next call for too long.
 */
const COST_MAX = 16 * BATCH_COST.max;
/**
 * The maximum number of remembered costs. One cost is remembered for each combination of call kind,
 * connection and key prefix. The oldest is evicted first.
 */
const LEARNED_COSTS_MAX = 4096;
/**
 * All learned costs are dropped after this many consecutive cheap calls. Otherwise one expensive range would
 * force a cost lookup for every later call.
 */
const CHEAP_CALLS_MAX = 20_000;

/**
 * Estimates the cost of a call. The size of a request doesn't show how many keys it touches or how large its
 * response is. So a call is expected to cost as much as the previous call with the same kind, connection and
 * key prefix.
 */
export class CallCosts {
  /**
   * The costs of earlier calls, learned from their responses. The map's key is the call's kind, connection
   * and key prefix (`costKeyOf`). Only high costs are stored, so the map is usually empty and the lookup is
   * skipped.
   */
  readonly #learnedCosts = new Map<string, number>();
  /**
   * The combinations of call kind, connection and key prefix (`costKeyOf`) whose last call was cheap. Their
   * next call is not charged its precautionary minimum cost, `assumedCostUnlessCheap`.
   */
  readonly #cheapCostKeys = new Set<string>();
  #consecutiveCheapCalls = 0;

  estimate(call: RoutedCall): number {
    const requestCost =
      call.bytes.length + FIXED_CALL_COST + countOperations(call.request) * TXN_OPERATION_COST;
    const learnedCost = this.#learnedCosts.size === 0 ? 0 : (this.#learnedCosts.get(costKeyOf(call)) ?? 0);
    const minimumCost =
      call.assumedCostUnlessCheap > 0 && !this.#cheapCostKeys.has(costKeyOf(call))
        ? call.assumedCostUnlessCheap
        : 0;
    return requestCost + Math.max(learnedCost, minimumCost, Math.min(call.assumedCost, COST_MAX));
  }

  /**
   * Updates the learned costs from the response to a batch.
   *
   * @param workMs The time that the member spent applying or reading the batch. It is divided among the calls
   *   that touch many keys.
   */
  learn(calls: readonly RoutedCall[], results: readonly Result[], workMs: number): void {
    const multiKeyCallCount = workMs === 0 ? 0 : calls.filter(touchesManyKeys).length;
    for (let index = 0; index < calls.length; index += 1) {
      const call = calls[index]!;
      const result = results[index]!;
      // The cost is estimated from the member's work time too. Members report no cost for reads, and they
      // don't count the deleted rows that a range had to skip. The work time includes both.
      const estimatedCost =
        (result.ok ? result.bytes.length : 0) +
        (multiKeyCallCount > 0 && touchesManyKeys(call) ? (workMs * COST_PER_MS) / multiKeyCallCount : 0);
      const cost = Math.max(estimatedCost, (result.cost?.bytes ?? 0) - call.bytes.length);
      if (call.assumedCostUnlessCheap > 0 && result.ok) this.#recordCheapness(costKeyOf(call), cost);
      if (cost > BULK_COST) this.#rememberCost(costKeyOf(call), Math.min(cost, COST_MAX));
      else if (this.#learnedCosts.size > 0) this.#forgetCost(costKeyOf(call));
    }
  }

  /**
   * Remembers whether the last call with this `costKey` was cheap (at most `BULK_COST`). If so, the next such
   * call is not charged the precautionary minimum cost.
   */
  #recordCheapness(costKey: string, cost: number): void {
    if (this.#cheapCostKeys.size >= LEARNED_COSTS_MAX) this.#cheapCostKeys.clear();
    if (cost > BULK_COST) this.#cheapCostKeys.delete(costKey);
    else this.#cheapCostKeys.add(costKey);
  }

  #forgetCost(costKey: string): void {
    this.#learnedCosts.delete(costKey);
    this.#consecutiveCheapCalls += 1;
    if (this.#consecutiveCheapCalls > CHEAP_CALLS_MAX) this.#learnedCosts.clear();
  }

  #rememberCost(costKey: string, cost: number): void {
    this.#consecutiveCheapCalls = 0;
    this.#learnedCosts.set(costKey, cost);
    if (this.#learnedCosts.size > LEARNED_COSTS_MAX)
      this.#learnedCosts.delete(this.#learnedCosts.keys().next().value!);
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

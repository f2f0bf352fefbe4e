import { setTimeout as pause } from "node:timers/promises";

import { percentile } from "../load";
import type { Calls } from "./connection";
import { grantLease, putRequest, rangeRequest } from "./requests";

const KEY = "/registry/leases/victim";
const VALUE_BYTES = 256;
const EVERY_MS = 20;
/** A call that is still unanswered this long after the last one began has failed. */
const PATIENCE_MS = 10_000;

export const VICTIM_CALLS = ["put", "get", "renewal"] as const;
type VictimCall = (typeof VICTIM_CALLS)[number];

export interface VictimFigures {
  /** In milliseconds. A failed call counts with the time until it failed. */
  readonly latencies: Readonly<Record<VictimCall, { readonly p50: number; readonly p99: number }>>;
  readonly failed: number;
}

/** Measures for some seconds. */
export type Victim = (seconds: number) => Promise<VictimFigures>;

/**
 * Returns a client with small calls. They start by the clock, because one after the other would leave few
 * samples of a long wait.
 */
export async function prepareVictim(calls: Calls): Promise<Victim> {
  const put = putRequest(KEY, VALUE_BYTES);
  const get = rangeRequest(KEY);
  const lease = await grantLease(calls);
  const make: Record<VictimCall, () => Promise<void>> = {
    put: () => calls.call("kv.put", put),
    get: () => calls.call("kv.range", get),
    renewal: () => calls.renew(lease),
  };
  await make.put();
  return async (seconds) => {
    const givenUp = Promise.withResolvers<never>();
    const until = performance.now() + seconds * 1000;
    const timer = setTimeout(() => givenUp.reject(new Error("no answer")), seconds * 1000 + PATIENCE_MS);
    let failed = 0;
    const timed = async (call: VictimCall): Promise<number> => {
      const from = performance.now();
      await Promise.race([make[call](), givenUp.promise]).catch(() => (failed += 1));
      return performance.now() - from;
    };
    const latencies = await Promise.all(
      VICTIM_CALLS.map(async (call, at) => {
        const samples: Promise<number>[] = [];
        await pause((at * EVERY_MS) / VICTIM_CALLS.length);
        for (; performance.now() < until; await pause(EVERY_MS)) samples.push(timed(call));
        const sorted = Float64Array.from(await Promise.all(samples)).sort();
        return [call, { p50: percentile(sorted, 0.5), p99: percentile(sorted, 0.99) }] as const;
      }),
    );
    clearTimeout(timer);
    return { latencies: Object.fromEntries(latencies) as VictimFigures["latencies"], failed };
  };
}

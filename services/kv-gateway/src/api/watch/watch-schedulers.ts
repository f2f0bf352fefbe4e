import type { Scheduler } from "@quorate/base";
import { FairScheduler } from "@quorate/fair";
import type { FlowKey } from "@quorate/protocol";
import type { WatchItem } from "@quorate/watch";
import type { CancelableWait } from "./ordered-steps";

/**
 * The maximum work, in bytes, that each watch scheduler does in one turn of the event loop. A put takes
 * several turns to complete, so long turns would add to its latency.
 */
const COST_PER_TURN = { requests: 128 * 1024, deliveries: 256 * 1024 };
/**
 * The work that the scheduler assumes for one delivery (a batch of events) from a fan-out, and again for each
 * response that is encoded for it. Work is measured in bytes, and the size of the events is added to this.
 */
const ENCODING_COST = 1024;
/**
 * The work that the scheduler assumes for copying an encoded response for one watcher. Work is measured in
 * bytes, and the size of the events is added to this.
 */
const COPY_COST = 64;
/**
 * The memory limit for watch requests that wait in the scheduler. Event deliveries need no such limit,
 * because each stream's flow-control window bounds them.
 */
const WAITING_REQUEST_BYTES_MAX = 4 * 1024 * 1024;

/**
 * The fair schedulers that share the thread among clients: one for creating watchers, and one for delivering
 * events.
 */
export type WatchSchedulers = Readonly<Record<"requests" | "deliveries", FairScheduler>>;

export function createWatchSchedulers(scheduler: Scheduler): WatchSchedulers {
  return {
    requests: new FairScheduler(
      { costPerTurn: COST_PER_TURN.requests, waitingCostMax: WAITING_REQUEST_BYTES_MAX },
      scheduler,
    ),
    deliveries: new FairScheduler({ costPerTurn: COST_PER_TURN.deliveries }, scheduler),
  };
}

export function waitForScheduler(scheduler: FairScheduler, flow: FlowKey, cost: number): CancelableWait {
  return (run) => scheduler.add(flow, { cost, run });
}

/** Returns the scheduler's cost for writing these items to a client: an estimate of the work, in bytes. */
export function costOfItems(items: readonly WatchItem[]): number {
  let cost = ENCODING_COST;
  for (const item of items) {
    if (item.kind !== "events") continue;
    cost +=
      ENCODING_COST + item.watchers.length * item.events.reduce((sum, { length }) => sum + length, COPY_COST);
  }
  return cost;
}

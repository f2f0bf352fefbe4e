import type { Scheduler } from "@quorate/base";
import { WorkTurns } from "@quorate/fair";
import type { Share } from "@quorate/protocol";
import type { WatchItem } from "@quorate/watch";
import type { Wait } from "./waiting-line";

/** Costs are in bytes. A put needs several turns of the event loop, so each must be short. */
const TURN_COST = { requests: 128 * 1024, deliveries: 256 * 1024 };
/** The cost of a delivery, and of each response that is encoded for it, besides the events. */
const ENCODING_COST = 1024;
/** The cost of copying an encoded response for a watcher, besides the events. */
const COPY_COST = 64;
/** The memory of the requests that wait for their turn. Deliveries need no such limit, because each stream has a window. */
const WAITING_REQUEST_BYTES_MAX = 4 * 1024 * 1024;

/** Clients take turns at creating watchers, and at getting events. */
export type WatchTurns = Readonly<Record<"requests" | "deliveries", WorkTurns>>;

export function newWatchTurns(scheduler: Scheduler): WatchTurns {
  return {
    requests: new WorkTurns(
      { turnCost: TURN_COST.requests, waitingCostMax: WAITING_REQUEST_BYTES_MAX },
      scheduler,
    ),
    deliveries: new WorkTurns({ turnCost: TURN_COST.deliveries }, scheduler),
  };
}

export function untilTurn(turns: WorkTurns, share: Share, cost: number): Wait {
  return (run) => turns.add(share, { cost, run });
}

/** Returns the cost of writing the items to a client. */
export function costOfItems(items: readonly WatchItem[]): number {
  let cost = ENCODING_COST;
  for (const item of items) {
    if (item.kind !== "events") continue;
    cost +=
      ENCODING_COST + item.watchers.length * item.events.reduce((sum, { length }) => sum + length, COPY_COST);
  }
  return cost;
}

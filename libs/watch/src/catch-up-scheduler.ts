import { FairQueue, type FlowPath, type Ticket } from "@quorate/fair";
import type { Watcher } from "./watcher";

/**
 * The fixed cost that the fair queue charges for each read of past events, in addition to one unit for each
 * event read.
 */
const READ_COST = 100;
/**
 * The name of the fair-queue flow that is reserved for the watcher that is furthest behind. The other flows
 * are named after connections, and no connection has an empty name.
 */
const FURTHEST_BEHIND_FLOW_NAME = "";
/**
 * The position of that reserved flow in the fair queue's tree of flows: a top-level branch of its own, beside
 * "clients".
 */
const FURTHEST_BEHIND_FLOW_PATH: FlowPath = ["oldest", "", ""];

/**
 * Chooses the watcher for which past events are read next. Clients are scheduled fairly, by the number of
 * events read for them. Within a connection, the watcher that is furthest behind is chosen.
 *
 * A read also serves every other watcher that needs the same revisions. So half of the work goes to the
 * watcher that is furthest behind of all. If many clients are behind, one pass through the history then
 * serves them all, and they don't each read it again.
 */
export class CatchUpScheduler {
  readonly #fairQueue = new FairQueue<string>();
  /**
   * For each flow that waits in the fair queue: its handle there (`ticket`), and its position in the tree of
   * flows (`path`).
   */
  readonly #ticketsByFlowName = new Map<
    string,
    { readonly ticket: Ticket<string>; readonly path: FlowPath }
  >();
  #chosenFlowName: string | undefined;

  /**
   * Returns the watcher to read for. The choice stays the same until {@link served} is called, or the set of
   * waiting connections changes.
   */
  choose(waitingWatchers: Iterable<Watcher>): Watcher | undefined {
    const furthestBehindByFlow = new Map<string, Watcher>();
    const keepIfFurthestBehind = (flowName: string, watcher: Watcher): void => {
      const furthestBehind = furthestBehindByFlow.get(flowName);
      if (
        furthestBehind === undefined ||
        (watcher.next - furthestBehind.next || watcher.sub - furthestBehind.sub) < 0
      )
        furthestBehindByFlow.set(flowName, watcher);
    };
    for (const watcher of waitingWatchers) keepIfFurthestBehind(watcher.stream.connection, watcher);
    for (const watcher of [...furthestBehindByFlow.values()])
      keepIfFurthestBehind(FURTHEST_BEHIND_FLOW_NAME, watcher);
    for (const [flowName, { ticket }] of this.#ticketsByFlowName) {
      if (furthestBehindByFlow.has(flowName)) continue;
      this.#fairQueue.remove(ticket);
      this.#ticketsByFlowName.delete(flowName);
    }
    for (const [flowName, { stream }] of furthestBehindByFlow) {
      if (this.#ticketsByFlowName.has(flowName)) continue;
      const path =
        flowName === FURTHEST_BEHIND_FLOW_NAME ? FURTHEST_BEHIND_FLOW_PATH : ["clients", ...stream.flow];
      this.#ticketsByFlowName.set(flowName, {
        ticket: this.#fairQueue.push(path, flowName, READ_COST),
        path,
      });
    }
    this.#chosenFlowName = this.#fairQueue.next?.item;
    return this.#chosenFlowName === undefined ? undefined : furthestBehindByFlow.get(this.#chosenFlowName);
  }

  /** Charges the client that was chosen last for a read of `eventCount` events. */
  served(eventCount: number): void {
    const flowName = this.#chosenFlowName;
    if (flowName === undefined) return;
    const { ticket, path } = this.#ticketsByFlowName.get(flowName)!;
    this.#chosenFlowName = undefined;
    this.#ticketsByFlowName.delete(flowName);
    this.#fairQueue.take(ticket);
    this.#fairQueue.charge(path, eventCount);
  }
}

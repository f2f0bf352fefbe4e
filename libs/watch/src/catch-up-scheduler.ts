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
const FURTHEST_BEHIND_FLOW_PATH: FlowPath = ["oldest", "", ""];

/**
 * Chooses the watcher for which past events are read next. Clients are scheduled fairly by the number of
 * events read for them, and each connection reads for its oldest watcher: the one that is furthest behind.
 *
 * A read serves all watchers that it reaches. So half of the work goes to the oldest watcher of all: if many
 * clients are behind, one pass collects them, and they don't each read the same history.
 */
export class CatchUpScheduler {
  readonly #queue = new FairQueue<string>();
  readonly #ticketsByFlowName = new Map<
    string,
    { readonly ticket: Ticket<string>; readonly path: FlowPath }
  >();
  #chosenFlow: string | undefined;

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
      this.#queue.remove(ticket);
      this.#ticketsByFlowName.delete(flowName);
    }
    for (const [flowName, { stream }] of furthestBehindByFlow) {
      if (this.#ticketsByFlowName.has(flowName)) continue;
      const path =
        flowName === FURTHEST_BEHIND_FLOW_NAME ? FURTHEST_BEHIND_FLOW_PATH : ["clients", ...stream.flow];
      this.#ticketsByFlowName.set(flowName, { ticket: this.#queue.push(path, flowName, READ_COST), path });
    }
    this.#chosenFlow = this.#queue.next?.item;
    return this.#chosenFlow === undefined ? undefined : furthestBehindByFlow.get(this.#chosenFlow);
  }

  /** Charges the client that was chosen last for a read of `eventCount` events. */
  served(eventCount: number): void {
    const flowName = this.#chosenFlow;
    if (flowName === undefined) return;
    const { ticket, path } = this.#ticketsByFlowName.get(flowName)!;
    this.#chosenFlow = undefined;
    this.#ticketsByFlowName.delete(flowName);
    this.#queue.take(ticket);
    this.#queue.charge(path, eventCount);
  }
}

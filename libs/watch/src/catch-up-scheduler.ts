import { FairQueue, type FlowPath, type Ticket } from "@quorate/fair";
import type { Watcher } from "./watcher";

/** The fixed cost of a read, in addition to its events. The unit is one event. */
const READ_COST = 100;
/**
 * The name of the flow that reads for the watcher that is furthest behind of all. No connection has this
 * name.
 */
const OLDEST_FLOW = "";
const OLDEST_PATH: FlowPath = ["oldest", "", ""];

/**
 * Chooses the watcher for which past events are read next. Clients are scheduled fairly by the number of
 * events read for them, and each connection reads for its oldest watcher: the one that is furthest behind.
 *
 * A read serves all watchers that it reaches. So half of the work goes to the oldest watcher of all: if many
 * clients are behind, one pass collects them, and they don't each read the same history.
 */
export class CatchUpScheduler {
  readonly #queue = new FairQueue<string>();
  readonly #tickets = new Map<string, { readonly ticket: Ticket<string>; readonly path: FlowPath }>();
  #chosenFlow: string | undefined;

  /**
   * Returns the watcher to read for. The choice stays the same until {@link served} is called, or the set of
   * waiting connections changes.
   */
  choose(waiting: Iterable<Watcher>): Watcher | undefined {
    const oldest = new Map<string, Watcher>();
    const keepIfOldest = (name: string, watcher: Watcher): void => {
      const current = oldest.get(name);
      if (current === undefined || (watcher.next - current.next || watcher.sub - current.sub) < 0)
        oldest.set(name, watcher);
    };
    for (const watcher of waiting) keepIfOldest(watcher.stream.connection, watcher);
    for (const watcher of [...oldest.values()]) keepIfOldest(OLDEST_FLOW, watcher);
    for (const [name, { ticket }] of this.#tickets) {
      if (oldest.has(name)) continue;
      this.#queue.remove(ticket);
      this.#tickets.delete(name);
    }
    for (const [name, { stream }] of oldest) {
      if (this.#tickets.has(name)) continue;
      const path = name === OLDEST_FLOW ? OLDEST_PATH : ["clients", ...stream.flow];
      this.#tickets.set(name, { ticket: this.#queue.push(path, name, READ_COST), path });
    }
    this.#chosenFlow = this.#queue.next?.item;
    return this.#chosenFlow === undefined ? undefined : oldest.get(this.#chosenFlow);
  }

  /** Charges the client that was chosen last for a read of this many events. */
  served(events: number): void {
    const name = this.#chosenFlow;
    if (name === undefined) return;
    const { ticket, path } = this.#tickets.get(name)!;
    this.#chosenFlow = undefined;
    this.#tickets.delete(name);
    this.#queue.take(ticket);
    this.#queue.charge(path, events);
  }
}

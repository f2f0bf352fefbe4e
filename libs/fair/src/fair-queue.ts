import { invariant, Heap, type HeapItem } from "@quorate/base";

/**
 * Identifies a flow (a group of requests that gets one share of a fair queue) by its name at each level of
 * the hierarchy, such as user, connection and key prefix. All paths of one queue have the same length.
 */
export type FlowPath = readonly (string | number)[];

/** A handle for an item in a `FairQueue`. Pass the handle to `take` or `remove`. */
export interface Ticket<T> {
  readonly item: T;
  /** The cost of serving the item, in any unit, such as bytes. Flows get equal shares of cost. */
  readonly cost: number;
}

interface QueueEntry<T> extends Ticket<T> {
  readonly arrivalNumber: number;
  /** The flow in which the item waits, or `undefined` after the item has left the queue. */
  flow: Flow<T> | undefined;
  previous: QueueEntry<T> | undefined;
  next: QueueEntry<T> | undefined;
}

/**
 * The number of new flows after which idle flows are deleted. Without this cleanup, a steady supply of new
 * flow names would exhaust the memory.
 */
const NEW_FLOWS_MAX = 8192;

/**
 * A node in the fair queue's tree of flows. A flow represents a client, or a part of a client such as a
 * connection. A flow has either child flows or items, never both. Times are virtual, as in weighted fair
 * queuing: they are measured in units of cost.
 */
class Flow<T> implements HeapItem {
  /** The virtual start and finish time of the flow's next item, on its parent's clock. */
  virtualStart = 0;
  virtualFinish = 0;
  /** The arrival number of the flow's next item. It breaks ties between equal finish times. */
  arrivalNumber = 0;
  /** This flow's index in its parent's heap of active children, or -1 while the flow is idle. */
  heapIndex = -1;
  /** The total cost of the items queued in this flow. */
  waitingCost = 0;
  /** The item that this flow serves next. */
  first: QueueEntry<T> | undefined;
  last: QueueEntry<T> | undefined;
  /**
   * The virtual clock for the child flows. Its value is the total cost of the items that would have been
   * served from a child that was never idle.
   */
  virtualTime = 0;
  children: Map<string | number, Flow<T>> | undefined;
  /** The child flows that have queued items, ordered by virtual finish time. */
  activeChildren: Heap<Flow<T>> | undefined;

  constructor(readonly parent: Flow<T> | undefined) {}

  addChild(name: string | number): Flow<T> {
    const child = new Flow(this);
    (this.children ??= new Map<string | number, Flow<T>>()).set(name, child);
    this.activeChildren ??= new Heap<Flow<T>>(finishesFirst);
    return child;
  }

  deleteIdleChildren(): void {
    this.children?.forEach((child, name, children) => {
      if (child.first === undefined) children.delete(name);
      else child.deleteIdleChildren();
    });
  }
}

/**
 * A hierarchical fair queue: flows are served in proportion to cost. At each level it picks the flow whose
 * next item would finish first if all flows were served at the same speed.
 *
 * Invariants:
 * - The items of one path leave in the order in which they came.
 * - A flow earns no credit while it is idle, and has no debt for the service it got while no other flow
 *   waited.
 */
export class FairQueue<T> {
  readonly #root = new Flow<T>(undefined);
  #size = 0;
  #arrivalCount = 0;
  #newFlowCount = 0;

  get size(): number {
    return this.#size;
  }

  /** The item that is served next. Reading this property doesn't remove the item. */
  get next(): Ticket<T> | undefined {
    return this.#root.first;
  }

  /** True if all queued items belong to one top-level flow. */
  get hasSingleClient(): boolean {
    return this.#root.activeChildren?.items.length === 1;
  }

  /**
   * Returns the total cost of the items queued under a path. The path may be a prefix of the items' paths.
   */
  waitingCost(path: FlowPath = []): number {
    let flow: Flow<T> | undefined = this.#root;
    for (const name of path) flow = flow?.children?.get(name);
    return flow?.waitingCost ?? 0;
  }

  /**
   * Queues an item in the flow of `path`.
   *
   * @param cost The cost of serving the item. The cost must be above 0, and may have any unit.
   */
  push(path: FlowPath, item: T, cost: number): Ticket<T> {
    const flow = this.#getOrCreateFlow(path);
    invariant(flow.children === undefined, "all paths of a fair queue have the same length");
    const arrivalNumber = this.#arrivalCount++;
    const entry: QueueEntry<T> = { item, cost, arrivalNumber, flow, previous: flow.last, next: undefined };
    if (flow.last === undefined) flow.first = entry;
    else flow.last.next = entry;
    flow.last = entry;
    this.#size += 1;
    propagateCostChange(flow, cost, 0);
    return entry;
  }

  /** Removes and returns the item that is served next. */
  shift(): T | undefined {
    const { next } = this;
    if (next !== undefined) this.take(next);
    return next?.item;
  }

  /**
   * Removes an item in order to serve it, even if it isn't the next item. The item's cost is charged to its
   * flow and to the parent flows.
   */
  take(ticket: Ticket<T>): void {
    this.#unlink(ticket as QueueEntry<T>, ticket.cost);
  }

  /**
   * Removes an item without serving it, so its flow is not charged. Does nothing if the item is no longer
   * queued.
   */
  remove(ticket: Ticket<T>): void {
    this.#unlink(ticket as QueueEntry<T>, 0);
  }

  /** Charges the flows of a path for work whose cost was not known in advance. */
  charge(path: FlowPath, cost: number): void {
    propagateCostChange(this.#getOrCreateFlow(path), 0, cost);
  }

  /**
   * Returns the newest item of the flow with the largest backlog. Under overload, that item is rejected
   * first. Takes O(active flows) time.
   */
  newestOfLargestFlow(): Ticket<T> | undefined {
    let flow = this.#root;
    while (flow.first !== undefined && flow.activeChildren !== undefined)
      flow = flow.activeChildren.items.reduce((largest, other) =>
        other.waitingCost > largest.waitingCost ? other : largest,
      );
    return flow.last;
  }

  /** Returns the handles of all queued items, in arrival order. */
  tickets(): Ticket<T>[] {
    const entries: QueueEntry<T>[] = [];
    const collectEntries = (flow: Flow<T>): void => {
      if (flow.activeChildren !== undefined) return flow.activeChildren.items.forEach(collectEntries);
      for (let entry = flow.first; entry !== undefined; entry = entry.next) entries.push(entry);
    };
    collectEntries(this.#root);
    return entries.sort((a, b) => a.arrivalNumber - b.arrivalNumber);
  }

  #getOrCreateFlow(path: FlowPath): Flow<T> {
    if (this.#newFlowCount > NEW_FLOWS_MAX + this.#size) {
      this.#newFlowCount = 0;
      this.#root.deleteIdleChildren();
    }
    let flow = this.#root;
    for (const name of path) {
      const child = flow.children?.get(name);
      if (child === undefined) this.#newFlowCount += 1;
      flow = child ?? flow.addChild(name);
    }
    return flow;
  }

  #unlink(entry: QueueEntry<T>, chargedCost: number): void {
    const { flow, previous, next } = entry;
    if (flow === undefined) return;
    if (previous === undefined) flow.first = next;
    else previous.next = next;
    if (next === undefined) flow.last = previous;
    else next.previous = previous;
    entry.flow = undefined;
    entry.previous = undefined;
    entry.next = undefined;
    this.#size -= 1;
    propagateCostChange(flow, -entry.cost, chargedCost);
  }
}

/**
 * Updates a flow and all its ancestors after the flow's queued cost has changed by `waitingCostDelta` and the
 * flow was charged `chargedCost` for served work.
 */
function propagateCostChange<T>(changedFlow: Flow<T>, waitingCostDelta: number, chargedCost: number): void {
  for (let flow = changedFlow; ;) {
    flow.waitingCost = flow.first === undefined ? 0 : flow.waitingCost + waitingCostDelta;
    const { parent, first } = flow;
    if (parent === undefined) return;
    const activeChildren = parent.activeChildren!;
    if (flow.heapIndex < 0) flow.virtualStart = Math.max(flow.virtualStart, parent.virtualTime);
    else if (waitingCostDelta < 0 && chargedCost > 0)
      parent.virtualTime = Math.max(
        parent.virtualTime + chargedCost / activeChildren.items.length,
        flow.virtualStart,
      );
    flow.virtualStart += chargedCost;
    if (first !== undefined) {
      flow.virtualFinish = flow.virtualStart + first.cost;
      flow.arrivalNumber = first.arrivalNumber;
      activeChildren.set(flow);
    } else activeChildren.delete(flow);
    parent.first = activeChildren.items[0]?.first;
    flow = parent;
  }
}

function finishesFirst<T>(a: Flow<T>, b: Flow<T>): boolean {
  return (
    a.virtualFinish < b.virtualFinish ||
    (a.virtualFinish === b.virtualFinish && a.arrivalNumber < b.arrivalNumber)
  );
}

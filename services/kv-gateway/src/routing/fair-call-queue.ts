import { Deque } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import { flowOfSender } from "@quorate/protocol";
import type { RoutedCall } from "../call/routed-call";
import { BULK_COST } from "./call-costs";
import { prefixHash, staysInPrefix } from "./key-prefixes";

/** A waiting call's entry in the queue of its client connection. */
interface QueueEntry<C> {
  /** A counter value that gives the order in which the calls arrived. */
  readonly arrival: number;
  readonly connectionQueue: ConnectionQueue<C>;
  /**
   * The call, and its ticket (its handle in the fair queue). This field is cleared when the call is removed.
   * That frees the call's memory, even if this entry stays in the connection's queue a little longer.
   */
  waiting: { readonly call: C; readonly ticket: Ticket<QueueEntry<C>> } | undefined;
}

/** The waiting calls of one connection. */
interface ConnectionQueue<C> {
  readonly name: string;
  /**
   * "bulk" if the connection's first queued call was expensive, and "light" if it was cheap. A client's bulk
   * connections together get one share of the fair queue, and its light connections get another. The group
   * doesn't change while the connection has queued calls, so that they keep their order.
   */
  readonly group: "bulk" | "light";
  /**
   * The name of the client application, taken from the connection's first queued call. If that call names
   * none, the connection's name is used. The name doesn't change while calls are queued. Otherwise a client
   * could get a larger share by sending a new name with each call.
   */
  readonly service: string;
  readonly entries: Deque<QueueEntry<C>>;
  /** The writes that must not be reordered with any other call of the connection. */
  readonly barriers: Deque<QueueEntry<C>>;
}

/**
 * A hierarchical fair queue of calls, weighted by their cost (the estimated work for a member). Capacity is
 * shared among clients, then among each client's applications and connections, and then among each
 * connection's key prefixes.
 *
 * Invariant: two writes of one connection that can touch the same key are dequeued in their arrival order.
 */
export class FairCallQueue<C extends RoutedCall> {
  readonly #queue = new FairQueue<QueueEntry<C>>();
  readonly #connections = new Map<string, ConnectionQueue<C>>();
  #nextArrivalNumber = 0;

  get size(): number {
    return this.#queue.size;
  }

  /** The client to which all waiting calls belong, if there is only one. */
  get onlyClient(): string | undefined {
    const call = this.#queue.hasSingleClient ? this.#queue.next?.item.waiting?.call : undefined;
    return call && flowOfSender(call)[0];
  }

  push(call: C, cost: number): void {
    const [client, service] = flowOfSender(call);
    const { address: connection = "" } = call;
    const connectionQueue = this.#getOrCreateConnection(`${client} ${connection}`, service, cost);
    // Calls without a key, such as compactions, are grouped by their kind.
    const prefix = call.key.length === 0 ? call.kind : prefixHash(call.key, 1);
    const entry: QueueEntry<C> = { arrival: this.#nextArrivalNumber++, connectionQueue, waiting: undefined };
    const flowPath = [
      client,
      connectionQueue.group,
      connectionQueue.service,
      connection,
      prefix,
      prefixHash(call.key, 2),
    ];
    entry.waiting = { call, ticket: this.#queue.push(flowPath, entry, cost) };
    connectionQueue.entries.push(entry);
    if (isBarrier(call)) connectionQueue.barriers.push(entry);
  }

  /**
   * Removes calls in fair order, as long as `accepts` returns true. Calls that have already ended are removed
   * without charging their cost to their client.
   *
   * @returns The calls in the order of arrival.
   */
  takeWhile(accepts: (call: C, cost: number) => boolean): C[] {
    const takenCalls: { readonly call: C; readonly arrival: number }[] = [];
    for (let entry = this.#peekNextEntry(); entry?.waiting !== undefined; entry = this.#peekNextEntry()) {
      const { call, ticket } = entry.waiting;
      if (!call.settled) {
        if (!accepts(call, ticket.cost)) break;
        this.#queue.take(ticket);
      }
      takenCalls.push({ call, arrival: entry.arrival });
      this.#remove(entry);
    }
    return takenCalls.sort((a, b) => a.arrival - b.arrival).map(({ call }) => call);
  }

  /**
   * Removes the newest call of the client, connection and prefix that have the largest share of the queue.
   */
  takeLargest(): C | undefined {
    const entry = this.#queue.newestOfLargestFlow()?.item;
    const call = entry?.waiting?.call;
    if (entry !== undefined) this.#remove(entry);
    return call;
  }

  /** Removes the calls for which `shouldRemove` holds. O(size log size). */
  removeWhere(shouldRemove: (call: C) => boolean): void {
    for (const { item } of this.#queue.tickets()) if (shouldRemove(item.waiting!.call)) this.#remove(item);
  }

  /**
   * Returns the next entry in fair order. If that entry would overtake a barrier (a write that must not be
   * reordered) of its connection, the connection's oldest entry is returned instead.
   */
  #peekNextEntry(): QueueEntry<C> | undefined {
    const entry = this.#queue.next?.item;
    const barrier = entry?.connectionQueue.barriers.peek();
    return barrier !== undefined && barrier.arrival <= entry!.arrival
      ? barrier.connectionQueue.entries.peek()
      : entry;
  }

  #getOrCreateConnection(name: string, service: string, cost: number): ConnectionQueue<C> {
    let connectionQueue = this.#connections.get(name);
    if (connectionQueue !== undefined) return connectionQueue;
    const group = cost > BULK_COST ? "bulk" : "light";
    connectionQueue = { name, group, service, entries: new Deque(), barriers: new Deque() };
    this.#connections.set(name, connectionQueue);
    return connectionQueue;
  }

  #remove(entry: QueueEntry<C>): void {
    const { connectionQueue } = entry;
    this.#queue.remove(entry.waiting!.ticket);
    entry.waiting = undefined;
    for (const entries of [connectionQueue.entries, connectionQueue.barriers])
      while (entries.size > 0 && entries.peek()!.waiting === undefined) entries.shift();
    if (connectionQueue.entries.size === 0) this.#connections.delete(connectionQueue.name);
  }
}

/**
 * True for a write that must keep its order relative to all other calls of its connection, because it may
 * affect or depend on keys outside its own prefix.
 */
function isBarrier({ isWrite, request, key, isIndependent }: RoutedCall): boolean {
  return isWrite && !isIndependent && (request === undefined || !staysInPrefix(request, key));
}

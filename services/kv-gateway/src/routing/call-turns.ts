import { Deque } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import { shareOfSender } from "@quorate/protocol";
import type { RoutedCall } from "../call/routed-call";
import { BULK_COST } from "./call-costs";
import { prefixOf, staysInPrefix } from "./key-prefixes";

/** A call's place among those of its connection. */
interface Place<C> {
  readonly arrival: number;
  readonly line: Line<C>;
  /** Unset when the call has left, so that its bytes are freed while the place is still in the line. */
  waiting: { readonly call: C; readonly ticket: Ticket<Place<C>> } | undefined;
}

/** The waiting calls of one connection. */
interface Line<C> {
  readonly name: string;
  /** The bulk connections of a client are one share, and its other connections another. This stays while calls wait, to keep their order. */
  readonly group: "bulk" | "light";
  /** The service of the first call, else the connection. It stays as well, so a new name for each call gains nothing. */
  readonly part: string;
  readonly places: Deque<Place<C>>;
  /** The writes that neither pass others nor are passed. */
  readonly barriers: Deque<Place<C>>;
}

/**
 * Decides whose call is next: clients take turns by cost, inside a client its services and connections, and inside a connection the prefixes of keys.
 *
 * Invariant: two writes of one connection that can touch the same key leave in the order in which they came.
 */
export class CallTurns<C extends RoutedCall> {
  readonly #queue = new FairQueue<Place<C>>();
  readonly #lines = new Map<string, Line<C>>();
  #arrivals = 0;

  get size(): number {
    return this.#queue.size;
  }

  /** The client to which all waiting calls belong, if there is only one. */
  get onlyClient(): string | undefined {
    const call = this.#queue.isOneClient ? this.#queue.next?.item.waiting?.call : undefined;
    return call && shareOfSender(call)[0];
  }

  push(call: C, cost: number): void {
    const [client, part] = shareOfSender(call);
    const { address: connection = "" } = call;
    const line = this.#lineOf(`${client} ${connection}`, part, cost);
    // Calls without a key, such as compactions, take turns by their kind.
    const prefix = call.key.length === 0 ? call.kind : prefixOf(call.key, 1);
    const place: Place<C> = { arrival: this.#arrivals++, line, waiting: undefined };
    const path = [client, line.group, line.part, connection, prefix, prefixOf(call.key, 2)];
    place.waiting = { call, ticket: this.#queue.push(path, place, cost) };
    line.places.push(place);
    if (isBarrier(call)) line.barriers.push(place);
  }

  /** Removes the calls whose turn it is, as long as `accepts` agrees. Settled calls leave for free. @returns The calls in the order of arrival. */
  takeWhile(accepts: (call: C, cost: number) => boolean): C[] {
    const taken: { readonly call: C; readonly arrival: number }[] = [];
    for (let place = this.#next(); place?.waiting !== undefined; place = this.#next()) {
      const { call, ticket } = place.waiting;
      if (!call.settled) {
        if (!accepts(call, ticket.cost)) break;
        this.#queue.take(ticket);
      }
      taken.push({ call, arrival: place.arrival });
      this.#remove(place);
    }
    return taken.sort((a, b) => a.arrival - b.arrival).map(({ call }) => call);
  }

  /** Removes the newest call of the client, connection and prefix that have the largest share of the queue. */
  takeLargest(): C | undefined {
    const place = this.#queue.largest()?.item;
    const call = place?.waiting?.call;
    if (place !== undefined) this.#remove(place);
    return call;
  }

  /** Removes the calls for which `leaves` holds. O(size log size). */
  removeWhere(leaves: (call: C) => boolean): void {
    for (const { item } of this.#queue.tickets()) if (leaves(item.waiting!.call)) this.#remove(item);
  }

  /** A connection with a barrier gives its turn to its oldest call. */
  #next(): Place<C> | undefined {
    const place = this.#queue.next?.item;
    const barrier = place?.line.barriers.peek();
    return barrier !== undefined && barrier.arrival <= place!.arrival ? barrier.line.places.peek() : place;
  }

  #lineOf(name: string, part: string, cost: number): Line<C> {
    let line = this.#lines.get(name);
    if (line !== undefined) return line;
    const group = cost > BULK_COST ? "bulk" : "light";
    line = { name, group, part, places: new Deque(), barriers: new Deque() };
    this.#lines.set(name, line);
    return line;
  }

  #remove(place: Place<C>): void {
    const { line } = place;
    this.#queue.remove(place.waiting!.ticket);
    place.waiting = undefined;
    for (const places of [line.places, line.barriers])
      while (places.size > 0 && places.peek()!.waiting === undefined) places.shift();
    if (line.places.size === 0) this.#lines.delete(line.name);
  }
}

/** True for a write whose result may depend on writes to other prefixes, or theirs on it. */
function isBarrier({ isWrite, request, key, isIndependent }: RoutedCall): boolean {
  return isWrite && !isIndependent && (request === undefined || !staysInPrefix(request, key));
}

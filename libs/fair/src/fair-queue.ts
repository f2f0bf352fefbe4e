import { invariant, Heap, type HeapItem } from "@quorate/base";

/** The names of a share and of the shares above it, such as user, connection and prefix. All paths of one queue have the same length. */
export type SharePath = readonly (string | number)[];

/** An item that waits. */
export interface Ticket<T> {
  readonly item: T;
  readonly cost: number;
}

interface Entry<T> extends Ticket<T> {
  readonly arrival: number;
  /** Unset when the item has left the queue. */
  share: Share<T> | undefined;
  before: Entry<T> | undefined;
  after: Entry<T> | undefined;
}

/** After this many new shares the idle ones are forgotten, so that new names can't fill the memory. */
const NEW_SHARES_MAX = 8192;

/** A client or a part of one. It has members or items, never both. Its times are virtual: they count cost. */
class Share<T> implements HeapItem {
  /** When its next item begins and ends, on the clock of its group. */
  start = 0;
  finish = 0;
  arrival = 0;
  place = -1;
  /** The cost of all items that wait in it. */
  waiting = 0;
  /** The item whose turn is next. */
  first: Entry<T> | undefined;
  last: Entry<T> | undefined;
  /** The clock of its members: what each would have got so far, if it had always waited. */
  now = 0;
  members: Map<string | number, Share<T>> | undefined;
  busy: Heap<Share<T>> | undefined;

  constructor(readonly group: Share<T> | undefined) {}

  add(name: string | number): Share<T> {
    const member = new Share(this);
    (this.members ??= new Map<string | number, Share<T>>()).set(name, member);
    this.busy ??= new Heap<Share<T>>(finishesFirst);
    return member;
  }

  forgetIdle(): void {
    this.members?.forEach((member, name, members) => {
      if (member.first === undefined) members.delete(name);
      else member.forgetIdle();
    });
  }
}

/**
 * A queue in which shares take turns by cost (hierarchical fair queuing). At each level the share comes first whose next item would end
 * first, if all were served at the same speed.
 *
 * Invariants:
 * - The items of one path leave in the order in which they came.
 * - A share saves nothing up while it is idle, and has no debt for what it got while nobody else waited.
 */
export class FairQueue<T> {
  readonly #root = new Share<T>(undefined);
  #size = 0;
  #arrivals = 0;
  #newShares = 0;

  get size(): number {
    return this.#size;
  }

  /** The item whose turn it is. It stays in the queue. */
  get next(): Ticket<T> | undefined {
    return this.#root.first;
  }

  /** True if all that waits belongs to one share of the highest level. */
  get isOneClient(): boolean {
    return this.#root.busy?.items.length === 1;
  }

  /** Returns the cost of all that waits below a path, which may be shorter than those of items. */
  waitingCost(path: SharePath = []): number {
    let share: Share<T> | undefined = this.#root;
    for (const name of path) share = share?.members?.get(name);
    return share?.waiting ?? 0;
  }

  /** @param cost Above 0, in any unit. */
  push(path: SharePath, item: T, cost: number): Ticket<T> {
    const share = this.#shareOf(path);
    invariant(share.members === undefined, "all paths of a fair queue have the same length");
    const arrival = this.#arrivals++;
    const entry: Entry<T> = { item, cost, arrival, share, before: share.last, after: undefined };
    if (share.last === undefined) share.first = entry;
    else share.last.after = entry;
    share.last = entry;
    this.#size += 1;
    update(share, cost, 0);
    return entry;
  }

  /** Removes and returns the item whose turn it is. */
  shift(): T | undefined {
    const { next } = this;
    if (next !== undefined) this.take(next);
    return next?.item;
  }

  /** Removes an item that is served, in its turn or out of it. Its shares pay for it. */
  take(ticket: Ticket<T>): void {
    this.#leave(ticket as Entry<T>, ticket.cost);
  }

  /** Removes an item that is not served. Nothing happens if it has left already. */
  remove(ticket: Ticket<T>): void {
    this.#leave(ticket as Entry<T>, 0);
  }

  /** Makes the shares of a path pay for work whose cost was not known before. */
  charge(path: SharePath, cost: number): void {
    update(this.#shareOf(path), 0, cost);
  }

  /** Returns the newest item of the share in which most waits: the one to refuse first. O(shares that wait). */
  largest(): Ticket<T> | undefined {
    let share = this.#root;
    while (share.first !== undefined && share.busy !== undefined)
      share = share.busy.items.reduce((most, other) => (other.waiting > most.waiting ? other : most));
    return share.last;
  }

  /** Returns all tickets, in the order in which they came. */
  tickets(): Ticket<T>[] {
    const entries: Entry<T>[] = [];
    const collect = (share: Share<T>): void => {
      if (share.busy !== undefined) return share.busy.items.forEach(collect);
      for (let entry = share.first; entry !== undefined; entry = entry.after) entries.push(entry);
    };
    collect(this.#root);
    return entries.sort((a, b) => a.arrival - b.arrival);
  }

  #shareOf(path: SharePath): Share<T> {
    if (this.#newShares > NEW_SHARES_MAX + this.#size) {
      this.#newShares = 0;
      this.#root.forgetIdle();
    }
    let share = this.#root;
    for (const name of path) {
      const member = share.members?.get(name);
      if (member === undefined) this.#newShares += 1;
      share = member ?? share.add(name);
    }
    return share;
  }

  #leave(entry: Entry<T>, paid: number): void {
    const { share, before, after } = entry;
    if (share === undefined) return;
    if (before === undefined) share.first = after;
    else before.after = after;
    if (after === undefined) share.last = before;
    else after.before = before;
    entry.share = entry.before = entry.after = undefined;
    this.#size -= 1;
    update(share, -entry.cost, paid);
  }
}

/** Carries a change of the waiting cost, and a payment, from a share up to the root. */
function update<T>(changed: Share<T>, waiting: number, paid: number): void {
  for (let share = changed; ;) {
    share.waiting = share.first === undefined ? 0 : share.waiting + waiting;
    const { group, first } = share;
    if (group === undefined) return;
    const busy = group.busy!;
    if (share.place < 0) share.start = Math.max(share.start, group.now);
    else if (waiting < 0 && paid > 0) group.now = Math.max(group.now + paid / busy.items.length, share.start);
    share.start += paid;
    if (first !== undefined) {
      share.finish = share.start + first.cost;
      share.arrival = first.arrival;
      busy.set(share);
    } else busy.delete(share);
    group.first = busy.items[0]?.first;
    share = group;
  }
}

function finishesFirst<T>(a: Share<T>, b: Share<T>): boolean {
  return a.finish < b.finish || (a.finish === b.finish && a.arrival < b.arrival);
}

import { FairQueue, type SharePath, type Ticket } from "@quorate/fair";
import type { Watcher } from "./watcher";

/** The cost of a read besides its events, counted in events. */
const READ_COST = 100;
/** The share that reads for the oldest watcher of all. No connection has this name. */
const OLDEST = "";
const OLDEST_PATH: SharePath = ["oldest", "", ""];

/**
 * Chooses the watcher for which past events are read next. Clients take turns by the events read for them, and each connection reads
 * for its oldest watcher.
 *
 * A read serves all watchers that it reaches. So half of the work goes to the oldest watcher of all: if many clients are behind, one
 * pass collects them, and they don't each read the same history.
 */
export class CatchUpTurns {
  readonly #queue = new FairQueue<string>();
  readonly #tickets = new Map<string, { readonly ticket: Ticket<string>; readonly path: SharePath }>();
  #chosen: string | undefined;

  /** Returns the same watcher until {@link served} is called, or other connections wait. */
  choose(waiting: Iterable<Watcher>): Watcher | undefined {
    const oldest = new Map<string, Watcher>();
    const note = (name: string, watcher: Watcher): void => {
      const known = oldest.get(name);
      if (known === undefined || (watcher.next - known.next || watcher.sub - known.sub) < 0)
        oldest.set(name, watcher);
    };
    for (const watcher of waiting) note(watcher.stream.connection, watcher);
    for (const watcher of [...oldest.values()]) note(OLDEST, watcher);
    for (const [name, { ticket }] of this.#tickets) {
      if (oldest.has(name)) continue;
      this.#queue.remove(ticket);
      this.#tickets.delete(name);
    }
    for (const [name, { stream }] of oldest) {
      if (this.#tickets.has(name)) continue;
      const path = name === OLDEST ? OLDEST_PATH : ["clients", ...stream.share];
      this.#tickets.set(name, { ticket: this.#queue.push(path, name, READ_COST), path });
    }
    this.#chosen = this.#queue.next?.item;
    return this.#chosen === undefined ? undefined : oldest.get(this.#chosen);
  }

  /** Makes the client that was chosen last pay for a read. */
  served(events: number): void {
    const name = this.#chosen;
    if (name === undefined) return;
    const { ticket, path } = this.#tickets.get(name)!;
    this.#chosen = undefined;
    this.#tickets.delete(name);
    this.#queue.take(ticket);
    this.#queue.charge(path, events);
  }
}

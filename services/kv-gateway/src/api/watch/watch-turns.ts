import type { Scheduler } from "@quorate/base";
import { FairQueue } from "@quorate/fair";
import type { WatchItem } from "@quorate/watch";
import type { Share } from "@quorate/wire";
import { noWait, type Wait } from "./waiting-line";

/** Costs are in bytes. A put needs several turns of the event loop, so each must be short. */
const TURN_COST = 64 * 1024;
/** The cost of a response besides its events. */
const RESPONSE_COST = 256;

/** Lets clients take turns at creating watchers and getting events. Other requests are served between two turns. */
export class WatchTurns {
  readonly #waiting = new FairQueue<() => void>();
  #leftCost = TURN_COST;
  #isTurnPosted = false;

  /** @param waitingCostMax If more waits, the work that is next is done at once. */
  constructor(
    private readonly scheduler: Scheduler,
    private readonly waitingCostMax = Infinity,
  ) {}

  wait(share: Share, cost: number): Wait {
    return (done) => {
      if (this.#waiting.size === 0 && this.#leftCost > 0) {
        this.#leftCost -= cost;
        return noWait(done);
      }
      const ticket = this.#waiting.push(share, done, cost);
      while (this.#waiting.waitingCost() > this.waitingCostMax) this.#waiting.shift()!();
      this.#postTurn();
      return () => this.#waiting.remove(ticket);
    };
  }

  #postTurn(): void {
    if (this.#isTurnPosted) return;
    this.#isTurnPosted = true;
    this.scheduler.post(() => this.#turn());
  }

  #turn(): void {
    this.#isTurnPosted = false;
    this.#leftCost = TURN_COST;
    for (let next = this.#waiting.next; next !== undefined; next = this.#waiting.next) {
      if (this.#leftCost <= 0) return this.#postTurn();
      this.#leftCost -= next.cost;
      this.#waiting.take(next);
      next.item();
    }
  }
}

/** Returns the cost of writing the items to a client. */
export function costOfItems(items: readonly WatchItem[]): number {
  let cost = RESPONSE_COST;
  for (const item of items) {
    if (item.kind !== "events") continue;
    cost += item.watchers.length * item.events.reduce((sum, { length }) => sum + length, RESPONSE_COST);
  }
  return cost;
}

import type { Scheduler } from "@quorate/base";
import { FairQueue, type SharePath } from "./fair-queue";

export interface WorkTurnsOptions {
  /** The cost of the work that is done in one turn of the event loop. */
  readonly turnCost: number;
  /** The cost of all waiting work. Default: no limit. */
  readonly waitingCostMax?: number;
}

export interface Work {
  /** Above 0, in the unit of the options. */
  readonly cost: number;
  readonly run: () => void;
  /** Called instead of `run` if too much waits. Without this function, the next work in line runs at once to make room. */
  readonly refuse?: () => void;
}

/** Lets clients take turns at work of one thread. The thread serves other requests between two turns. */
export class WorkTurns {
  readonly #waiting = new FairQueue<Work>();
  #leftCost: number;
  #isTurnPosted = false;

  constructor(
    private readonly options: WorkTurnsOptions,
    private readonly scheduler: Scheduler,
  ) {
    this.#leftCost = options.turnCost;
  }

  /** Runs the work at once if nothing waits and this turn has room. @returns A function that cancels work which still waits. */
  add(share: SharePath, work: Work): () => void {
    if (this.#waiting.size === 0 && this.#leftCost > 0) {
      this.#leftCost -= work.cost;
      work.run();
      return () => undefined;
    }
    const ticket = this.#waiting.push(share, work, work.cost);
    const { waitingCostMax = Infinity } = this.options;
    while (this.#waiting.size > 1 && this.#waiting.waitingCost() > waitingCostMax) this.#makeRoom();
    this.#postTurn();
    return () => this.#waiting.remove(ticket);
  }

  /** The share with the most waiting work loses its newest. */
  #makeRoom(): void {
    const largest = this.#waiting.largest()!;
    if (largest.item.refuse === undefined) return this.#waiting.shift()!.run();
    this.#waiting.remove(largest);
    largest.item.refuse();
  }

  #postTurn(): void {
    if (this.#isTurnPosted) return;
    this.#isTurnPosted = true;
    this.scheduler.post(() => this.#turn());
  }

  #turn(): void {
    this.#isTurnPosted = false;
    this.#leftCost = this.options.turnCost;
    for (let next = this.#waiting.next; next !== undefined; next = this.#waiting.next) {
      if (this.#leftCost <= 0) return this.#postTurn();
      this.#leftCost -= next.cost;
      this.#waiting.take(next);
      next.item.run();
    }
  }
}

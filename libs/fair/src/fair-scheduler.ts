import type { Scheduler } from "@quorate/base";
import { FairQueue, type FlowPath } from "./fair-queue";

export interface FairSchedulerOptions {
  /** The cost of the work that is done in one turn of the event loop. */
  readonly costPerTurn: number;
  /** The limit for the total cost of waiting work. Default: no limit. */
  readonly waitingCostMax?: number;
}

export interface Work {
  /** Above 0, in the unit of the options. */
  readonly cost: number;
  readonly run: () => void;
  /**
   * Called instead of `run` if the queue is over its limit. Without this function, the next queued work runs
   * at once to make room.
   */
  readonly refuse?: () => void;
}

/**
 * Shares the CPU time of one thread fairly among clients. It runs a limited amount of work in each turn of
 * the event loop, so the thread serves other requests in between.
 */
export class FairScheduler {
  readonly #waiting = new FairQueue<Work>();
  #remainingBudget: number;
  #isTurnPosted = false;

  constructor(
    private readonly options: FairSchedulerOptions,
    private readonly scheduler: Scheduler,
  ) {
    this.#remainingBudget = options.costPerTurn;
  }

  /**
   * Runs the work at once if the queue is empty and this turn has budget left. Otherwise queues it.
   *
   * @returns A function that cancels the work if it is still queued.
   */
  add(flow: FlowPath, work: Work): () => void {
    if (this.#waiting.size === 0 && this.#remainingBudget > 0) {
      this.#remainingBudget -= work.cost;
      work.run();
      return () => undefined;
    }
    const ticket = this.#waiting.push(flow, work, work.cost);
    const { waitingCostMax = Infinity } = this.options;
    while (this.#waiting.size > 1 && this.#waiting.waitingCost() > waitingCostMax) this.#shedLoad();
    this.#postTurn();
    return () => this.#waiting.remove(ticket);
  }

  /** Sheds load: the flow with the largest backlog loses its newest work. */
  #shedLoad(): void {
    const largest = this.#waiting.newestOfLargestFlow()!;
    if (largest.item.refuse === undefined) return this.#waiting.shift()!.run();
    this.#waiting.remove(largest);
    largest.item.refuse();
  }

  #postTurn(): void {
    if (this.#isTurnPosted) return;
    this.#isTurnPosted = true;
    this.scheduler.post(() => this.#runTurn());
  }

  #runTurn(): void {
    this.#isTurnPosted = false;
    this.#remainingBudget = this.options.costPerTurn;
    for (let next = this.#waiting.next; next !== undefined; next = this.#waiting.next) {
      if (this.#remainingBudget <= 0) return this.#postTurn();
      this.#remainingBudget -= next.cost;
      this.#waiting.take(next);
      next.item.run();
    }
  }
}

import type { Scheduler } from "@quorate/base";
import { FairQueue, type FlowPath } from "./fair-queue";

export interface FairSchedulerOptions {
  /** The budget for one turn of the event loop: the total cost of the work that may run in that turn. */
  readonly costPerTurn: number;
  /** The limit for the total cost of waiting work. Default: no limit. */
  readonly waitingCostMax?: number;
}

export interface Work {
  /** The cost of this work. The cost must be above 0, and has the same unit as `costPerTurn`. */
  readonly cost: number;
  readonly run: () => void;
  /**
   * Called instead of `run` if the work is rejected because the queue is over its limit. Work without this
   * callback is never rejected. The queue is then shortened by running its next item at once.
   */
  readonly refuse?: () => void;
}

/**
 * Shares the CPU time of one thread fairly among clients. It runs a limited amount of work in each turn of
 * the event loop, so the thread serves other requests in between.
 */
export class FairScheduler {
  readonly #queuedWork = new FairQueue<Work>();
  #remainingBudget: number;
  #isNextTurnScheduled = false;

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
    if (this.#queuedWork.size === 0 && this.#remainingBudget > 0) {
      this.#remainingBudget -= work.cost;
      work.run();
      return () => undefined;
    }
    const ticket = this.#queuedWork.push(flow, work, work.cost);
    const { waitingCostMax = Infinity } = this.options;
    while (this.#queuedWork.size > 1 && this.#queuedWork.waitingCost() > waitingCostMax) this.#shedLoad();
    this.#scheduleNextTurn();
    return () => this.#queuedWork.remove(ticket);
  }

  /** Sheds load by rejecting the newest work of the flow with the largest backlog. */
  #shedLoad(): void {
    const ticketToReject = this.#queuedWork.newestOfLargestFlow()!;
    if (ticketToReject.item.refuse === undefined) return this.#queuedWork.shift()!.run();
    this.#queuedWork.remove(ticketToReject);
    ticketToReject.item.refuse();
  }

  #scheduleNextTurn(): void {
    if (this.#isNextTurnScheduled) return;
    this.#isNextTurnScheduled = true;
    this.scheduler.post(() => this.#runTurn());
  }

  #runTurn(): void {
    this.#isNextTurnScheduled = false;
    this.#remainingBudget = this.options.costPerTurn;
    for (let next = this.#queuedWork.next; next !== undefined; next = this.#queuedWork.next) {
      if (this.#remainingBudget <= 0) return this.#scheduleNextTurn();
      this.#remainingBudget -= next.cost;
      this.#queuedWork.take(next);
      next.item.run();
    }
  }
}

import type { QuotaRefusal } from "@quorate/protocol";
import type { WatchRequest } from "@quorate/wire";
import { OrderedSteps, type CancelableWait } from "./ordered-steps";

/** Requests that arrive together are scheduled as one unit of work, up to this cost. */
const GROUP_COST_MAX = 16 * 1024;

export interface WatchRequestQueueDependencies {
  /** Waits for the current users and roles. `undefined`: the stream needs none. */
  readonly waitForAuthState: CancelableWait | undefined;
  readonly costOf: (request: WatchRequest) => number;
  readonly waitForScheduler: (cost: number) => CancelableWait;
  /** Waits until the user's quota admits one more watcher. Returns `undefined` if there is no quota. */
  readonly waitForQuota: (refused: (refusal: QuotaRefusal) => void) => CancelableWait | undefined;
  readonly handle: (request: WatchRequest, overQuota: QuotaRefusal | undefined) => void;
}

/**
 * Queues the requests of one watch stream, and handles them in order. A new watcher waits for the current
 * users and roles, then for the fair scheduler, and then for its user's quota.
 *
 * A client that reconnects sends thousands of requests at once. They share the first two waits, because a
 * wait for each would take more time and memory than its watcher.
 */
export class WatchRequestQueue {
  /** The requests that arrived after the running wait for the users and roles began. They need a new wait. */
  #arrived: WatchRequest[] = [];
  readonly #authStage = new OrderedSteps();
  readonly #schedulerStage = new OrderedSteps();
  readonly #quotaStage = new OrderedSteps();
  #isCleared = false;

  constructor(private readonly dependencies: WatchRequestQueueDependencies) {}

  add(request: WatchRequest): void {
    this.#arrived.push(request);
    this.#awaitAuthState();
  }

  /** Drops all requests. None may be added afterwards. */
  clear(): void {
    this.#isCleared = true;
    this.#arrived = [];
    for (const stage of [this.#authStage, this.#schedulerStage, this.#quotaStage]) stage.clear();
  }

  #awaitAuthState(): void {
    const requests = this.#arrived;
    if (this.#authStage.size > 0 || requests.length === 0) return;
    this.#arrived = [];
    const hasCreate = requests.some(({ kind }) => kind === "create");
    const next = (): void => {
      this.#awaitScheduler(requests);
      this.#awaitAuthState();
    };
    this.#authStage.add(next, hasCreate ? this.dependencies.waitForAuthState : undefined);
  }

  #awaitScheduler(requests: readonly WatchRequest[]): void {
    const { costOf, waitForScheduler } = this.dependencies;
    for (let end = 0; end < requests.length && !this.#isCleared;) {
      const start = end;
      let cost = 0;
      for (; end < requests.length && cost < GROUP_COST_MAX; end += 1) cost += costOf(requests[end]!);
      const group = requests.slice(start, end);
      this.#schedulerStage.add(
        () => group.forEach((request) => this.#awaitQuota(request)),
        waitForScheduler(cost),
      );
    }
  }

  #awaitQuota(request: WatchRequest): void {
    if (this.#isCleared) return;
    const { waitForQuota, handle } = this.dependencies;
    let overQuota: QuotaRefusal | undefined;
    const wait = request.kind === "create" ? waitForQuota((refusal) => (overQuota = refusal)) : undefined;
    this.#quotaStage.add(() => handle(request, overQuota), wait);
  }
}

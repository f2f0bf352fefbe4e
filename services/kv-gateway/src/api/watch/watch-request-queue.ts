import type { QuotaRefusal } from "@quorate/protocol";
import type { WatchRequest } from "@quorate/wire";
import { OrderedSteps, type CancelableWait } from "./ordered-steps";

/**
 * Watch requests that arrive together are scheduled as one group, up to this total cost. A request's cost is
 * its estimated memory, in bytes.
 */
const GROUP_COST_MAX = 16 * 1024;

export interface WatchRequestQueueDependencies {
  /**
   * Waits until the gateway knows the current users and roles. `undefined` if the stream has no permission
   * checks.
   */
  readonly waitForAuthState: CancelableWait | undefined;
  /** Returns how much a request counts in the fair scheduler, in bytes. */
  readonly costOf: (request: WatchRequest) => number;
  readonly waitForScheduler: (cost: number) => CancelableWait;
  /** Waits until the user's quota admits one more watcher. Returns `undefined` if there is no quota. */
  readonly waitForQuota: (onRefused: (refusal: QuotaRefusal) => void) => CancelableWait | undefined;
  readonly handle: (request: WatchRequest, overQuota: QuotaRefusal | undefined) => void;
}

/**
 * Queues the requests of one watch stream, and handles them in order. A request for a new watcher waits for
 * the current users and roles, then for the fair scheduler, and then for its user's quota.
 *
 * A client that reconnects sends thousands of requests at once. These requests share the first two waits,
 * because a separate wait would cost more time and memory than the watcher itself.
 */
export class WatchRequestQueue {
  /**
   * The requests that need the next wait for the current users and roles. They arrived while such a wait was
   * already running, and its result may be outdated for them.
   */
  #requestsForNextAuthWait: WatchRequest[] = [];
  /** The requests that wait for the current users and roles. */
  readonly #authStage = new OrderedSteps();
  /** The requests that wait for their turn in the fair scheduler. */
  readonly #schedulerStage = new OrderedSteps();
  /** The requests that wait for their user's quota of watchers. */
  readonly #quotaStage = new OrderedSteps();
  #isCleared = false;

  constructor(private readonly dependencies: WatchRequestQueueDependencies) {}

  add(request: WatchRequest): void {
    this.#requestsForNextAuthWait.push(request);
    this.#awaitAuthState();
  }

  /** Drops all requests. None may be added afterwards. */
  clear(): void {
    this.#isCleared = true;
    this.#requestsForNextAuthWait = [];
    for (const stage of [this.#authStage, this.#schedulerStage, this.#quotaStage]) stage.clear();
  }

  #awaitAuthState(): void {
    const requests = this.#requestsForNextAuthWait;
    if (this.#authStage.size > 0 || requests.length === 0) return;
    this.#requestsForNextAuthWait = [];
    const hasCreateRequest = requests.some(({ kind }) => kind === "create");
    const onAuthStateKnown = (): void => {
      this.#awaitScheduler(requests);
      this.#awaitAuthState();
    };
    this.#authStage.add(onAuthStateKnown, hasCreateRequest ? this.dependencies.waitForAuthState : undefined);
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
    let quotaRefusal: QuotaRefusal | undefined;
    const wait = request.kind === "create" ? waitForQuota((refusal) => (quotaRefusal = refusal)) : undefined;
    this.#quotaStage.add(() => handle(request, quotaRefusal), wait);
  }
}

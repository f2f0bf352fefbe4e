import type { QuotaRefusal } from "@quorate/protocol";
import type { WatchRequest } from "@quorate/wire";
import { WaitingLine, type Wait } from "./waiting-line";

/** Requests that wait together take one turn, up to this cost. */
const TURN_COST_MAX = 16 * 1024;

export interface RequestLineDependencies {
  /** Waits for the current users and roles. `undefined`: the stream needs none. */
  readonly untilCurrent: Wait | undefined;
  readonly costOf: (request: WatchRequest) => number;
  readonly untilTurn: (cost: number) => Wait;
  /** Waits for room in the user's quota of watchers. Returns `undefined` if there is no quota. */
  readonly untilCounted: (refused: (refusal: QuotaRefusal) => void) => Wait | undefined;
  readonly handle: (request: WatchRequest, overQuota: QuotaRefusal | undefined) => void;
}

/**
 * The requests of one watch stream, until they are handled in their order. A new watcher waits for the current users and roles, then for
 * its client's turn, and then for its user's quota.
 *
 * A client that reconnects sends thousands of requests at once. They share the first two waits, because a wait of its own would take more
 * time and memory than the watcher.
 */
export class RequestLine {
  /** They came after the running wait for the users began, so that one doesn't count for them. */
  #arrived: WatchRequest[] = [];
  readonly #users = new WaitingLine();
  readonly #turns = new WaitingLine();
  readonly #quota = new WaitingLine();
  #isCleared = false;

  constructor(private readonly dependencies: RequestLineDependencies) {}

  add(request: WatchRequest): void {
    this.#arrived.push(request);
    this.#awaitUsers();
  }

  /** Drops all requests. None may be added afterwards. */
  clear(): void {
    this.#isCleared = true;
    this.#arrived = [];
    for (const line of [this.#users, this.#turns, this.#quota]) line.clear();
  }

  #awaitUsers(): void {
    const requests = this.#arrived;
    if (this.#users.size > 0 || requests.length === 0) return;
    this.#arrived = [];
    const creates = requests.some(({ kind }) => kind === "create");
    const next = (): void => {
      this.#awaitTurns(requests);
      this.#awaitUsers();
    };
    this.#users.add(next, creates ? this.dependencies.untilCurrent : undefined);
  }

  #awaitTurns(requests: readonly WatchRequest[]): void {
    const { costOf, untilTurn } = this.dependencies;
    for (let end = 0; end < requests.length && !this.#isCleared;) {
      const start = end;
      let cost = 0;
      for (; end < requests.length && cost < TURN_COST_MAX; end += 1) cost += costOf(requests[end]!);
      const together = requests.slice(start, end);
      this.#turns.add(() => together.forEach((request) => this.#awaitQuota(request)), untilTurn(cost));
    }
  }

  #awaitQuota(request: WatchRequest): void {
    if (this.#isCleared) return;
    const { untilCounted, handle } = this.dependencies;
    let overQuota: QuotaRefusal | undefined;
    const wait = request.kind === "create" ? untilCounted((refusal) => (overQuota = refusal)) : undefined;
    this.#quota.add(() => handle(request, overQuota), wait);
  }
}

import { setAlignedInterval, type Clock, type Instant, type Timer } from "@quorate/base";
import type { Subscription } from "@quorate/transport";
import type { LeaderTracker } from "./leader-tracker";
import { NODE_TIMEOUT_MS, type NodeQueries } from "./node-queries";

const POLL_INTERVAL_MS = 500;

/**
 * Reports whether this gateway reaches the leader. The tracker can't: a gateway that is cut off from all
 * members receives no notice, and so keeps the leader that it knew. An idle gateway must know it too, or
 * clients would move there and lose their writes.
 */
export class LeaderContact {
  readonly #changes: Subscription;
  #timer: Timer | undefined;
  #unansweredSince: Instant | undefined;

  constructor(
    private readonly tracker: Pick<LeaderTracker, "leader" | "onChange">,
    private readonly queries: Pick<NodeQueries, "status">,
    private readonly clock: Clock,
  ) {
    this.#changes = tracker.onChange(() => (this.#unansweredSince = undefined));
  }

  get isLost(): boolean {
    const now = this.clock.now();
    return this.tracker.leader === undefined || now - (this.#unansweredSince ?? now) >= NODE_TIMEOUT_MS;
  }

  /**
   * Starts to poll the leader. A gateway in a member's process needn't, because it gets the notices of its
   * own raft-node.
   */
  start(): void {
    this.#timer ??= setAlignedInterval(this.clock, POLL_INTERVAL_MS, () => this.#poll());
  }

  close(): void {
    this.#timer?.cancel();
    this.#changes.unsubscribe();
  }

  #poll(): void {
    const { leader } = this.tracker;
    if (leader === undefined) return;
    this.#unansweredSince ??= this.clock.now();
    // On a slow link, a late response counts too.
    this.queries.status(leader.member, 4 * NODE_TIMEOUT_MS, (status) => {
      if (status?.leader !== undefined) this.#unansweredSince = undefined;
    });
  }
}

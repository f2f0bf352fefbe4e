import { setAlignedInterval, type Clock, type Instant, type Timer } from "@quorate/base";
import type { Subscription } from "@quorate/transport";
import type { LeaderTracker } from "./leader-tracker";
import { NODE_TIMEOUT_MS, type NodeQueries } from "./node-queries";

const POLL_INTERVAL_MS = 500;

/**
 * Reports whether this gateway can reach the leader. `LeaderTracker` can't tell, because it only listens to
 * the nodes' notices of who leads. A gateway that is cut off from all members gets no notices, and keeps the
 * last leader that it knew.
 *
 * Even an idle gateway must notice the loss. Otherwise clients would switch to it, and their writes would
 * fail.
 */
export class LeaderContact {
  readonly #leaderChangeSubscription: Subscription;
  #timer: Timer | undefined;
  /** When the first poll that the leader has not answered was sent. `undefined` after an answer. */
  #unansweredSince: Instant | undefined;

  constructor(
    private readonly tracker: Pick<LeaderTracker, "leader" | "onChange">,
    private readonly queries: Pick<NodeQueries, "status">,
    private readonly clock: Clock,
  ) {
    this.#leaderChangeSubscription = tracker.onChange(() => (this.#unansweredSince = undefined));
  }

  get isLost(): boolean {
    const now = this.clock.now();
    return this.tracker.leader === undefined || now - (this.#unansweredSince ?? now) >= NODE_TIMEOUT_MS;
  }

  /**
   * Starts to poll the leader. A gateway inside a member's process needn't poll, because it always gets the
   * leader notices of its own raft-node.
   */
  start(): void {
    this.#timer ??= setAlignedInterval(this.clock, POLL_INTERVAL_MS, () => this.#poll());
  }

  close(): void {
    this.#timer?.cancel();
    this.#leaderChangeSubscription.unsubscribe();
  }

  #poll(): void {
    const { leader } = this.tracker;
    if (leader === undefined) return;
    this.#unansweredSince ??= this.clock.now();
    // The timeout is long so that a late response over a slow link still counts as contact.
    this.queries.status(leader.member, 4 * NODE_TIMEOUT_MS, (status) => {
      if (status?.leader !== undefined) this.#unansweredSince = undefined;
    });
  }
}

import { type Clock, type Timer, setAlignedInterval } from "@quorate/base";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { NodeQueries } from "../../routing/node-queries";

export interface LeaderProbeDependencies {
  readonly clock: Clock;
  readonly tracker: LeaderTracker;
  readonly queries: NodeQueries;
}

/**
 * Checks regularly that the leader still leads. It runs while at least one watch stream requires a leader.
 * Without this check, a gateway that gets no requests wouldn't notice that the leader has crashed.
 */
export class LeaderProbe {
  #timer: Timer | undefined;
  #streamCount = 0;

  constructor(
    private readonly intervalMs: number,
    private readonly dependencies: LeaderProbeDependencies,
  ) {}

  /** Registers a stream that requires a leader. The probe runs while there is at least one. */
  acquire(): void {
    this.#streamCount += 1;
    if (this.#streamCount > 1) return;
    this.#timer = setAlignedInterval(this.dependencies.clock, this.intervalMs, () => this.#probe());
  }

  release(): void {
    this.#streamCount -= 1;
    if (this.#streamCount === 0) this.#timer?.cancel();
  }

  #probe(): void {
    const { tracker, queries } = this.dependencies;
    const { leader } = tracker;
    if (leader === undefined) return;
    queries.status(leader.member, this.intervalMs, (status) => {
      if (status === undefined) tracker.suspect(leader);
      else tracker.learn({ sender: status.memberId, term: status.term, leader: status.leader });
    });
  }
}

import type { Clock } from "@quorate/base";
import type { CallContext } from "../../call/api-method";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { NodeQueries } from "../../routing/node-queries";

const ANSWER_MS = 500;
const PAUSE_MS = 50;
/** A new cluster needs about a second to raise its version. */
const WAIT_MS_MAX = 4000;

/** Knows whether all members can apply a change of users. A leader would refuse a batch with a change that is too new, with the writes of others in it. */
export class ClusterVersionWait {
  /** The highest version that a leader has told. It never falls. */
  #known = 0;

  constructor(
    private readonly queries: NodeQueries,
    private readonly tracker: LeaderTracker,
    private readonly clock: Clock,
  ) {}

  /** @param done Gets false if some members still run an earlier build after a while. */
  wait(
    version: number,
    { timeoutMs }: Pick<CallContext, "timeoutMs">,
    done: (areReady: boolean) => void,
  ): void {
    this.#ask(version, this.clock.now() + Math.min(timeoutMs / 2, WAIT_MS_MAX), done);
  }

  #ask(version: number, deadline: number, done: (areReady: boolean) => void): void {
    if (this.#known >= version) return done(true);
    const again = (): void => {
      if (this.clock.now() >= deadline) done(false);
      else this.clock.setTimer(PAUSE_MS, () => this.#ask(version, deadline, done));
    };
    if (this.tracker.leader === undefined) return again();
    this.queries.status(this.tracker.leader.member, ANSWER_MS, (status) => {
      this.#known = Math.max(this.#known, status?.clusterVersion ?? 0);
      if (this.#known >= version) done(true);
      else again();
    });
  }
}

import type { Clock } from "@quorate/base";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { LeaderTracker } from "../../../services/kv-gateway/src/routing/leader-tracker";
import type { LeaderReport } from "../../../services/kv-gateway/src/routing/leader-view";
import type { SeedContext } from "./seed-context";
import type { Node } from "./node";

const LEADER_QUERY_MS = 200;

/**
 * What a gateway remembers of leaders and terms, in the real `LeaderTracker`, while the nodes come, go and
 * are rolled back.
 */
export class GatewayMemory {
  /** Whether the put of the last second has reached a leader. */
  findsLeader = false;
  readonly #tracker: LeaderTracker;
  readonly #timers = new Set<{ readonly at: number; readonly run: () => void }>();

  constructor(
    private readonly world: SeedContext,
    subjects: Subjects,
  ) {
    const setTimer = (ms: number, run: () => void): object => {
      const timer = { at: world.now + ms, run };
      this.#timers.add(timer);
      return { cancel: () => this.#timers.delete(timer) };
    };
    const nothing = (): undefined => undefined;
    const transport = { subscribe: nothing, onStatus: nothing, publish: nothing } as unknown as Transport;
    this.#tracker = new LeaderTracker(LEADER_QUERY_MS, transport, subjects, {
      setTimer,
      now: () => world.now,
    } as Clock);
  }

  /** Receives the leader notices of these nodes, and sends a put as the proposer does. */
  tick(nodes: readonly Node[]): void {
    const tracker = this.#tracker;
    for (const timer of [...this.#timers])
      if (timer.at <= this.world.now && this.#timers.delete(timer)) timer.run();
    for (const node of nodes) tracker.learn(this.#toLeaderReport(node));
    const { leader } = tracker;
    const target = nodes.find(({ id }) => id === leader?.member);
    this.findsLeader = target?.isLeader === true && this.#toLeaderReport(target).term === leader!.term;
    if (leader !== undefined && target === undefined) tracker.suspect(leader);
  }

  #toLeaderReport({ id, data, leader }: Node): LeaderReport {
    return { sender: id, term: data.term + this.world.termOffset, leader: leader?.id } as LeaderReport;
  }
}

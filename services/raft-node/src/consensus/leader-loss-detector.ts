import { type ActorRef, type Clock, hexId, type Timer } from "@quorate/base";
import type { MemberId, Message, Term } from "@quorate/raft";
import type { Logger } from "@quorate/telemetry";
import type { LeadershipChange, RaftMessage } from "../messages/raft-messages";

export interface LeaderLossDetectorOptions {
  readonly memberId: MemberId;
  readonly heartbeatMs: number;
  /** The pause after this member has reconnected to a broker. The leader may still be reconnecting too. */
  readonly afterReconnectionMs: number;
}

interface CurrentLeader {
  readonly leader: MemberId;
  readonly term: Term;
}

/** A heartbeat counts as late after this many heartbeat intervals. */
const LATE_HEARTBEAT_FACTOR = 1.5;
/**
 * Voters campaign one after another. The first waits this long, so that the others have noticed the loss too.
 * Each further voter waits until the one before it should have won.
 */
const FIRST_CAMPAIGN_MS = 10;
const NEXT_CAMPAIGN_MS = 40;
/**
 * Each voter campaigns several times. The first attempt may reach voters that have not noticed the loss yet,
 * and perhaps only one voter's log is long enough. After that the election timeout decides.
 */
const CAMPAIGNS_MAX = 5;
/**
 * The campaign timing after a start. It is slower, because the members start one after another, and a new
 * leader's heartbeats need time to arrive.
 */
const AFTER_START = { firstMs: 200, nextMs: 100, campaignsMax: 8 };

/**
 * Detects the loss of a leader long before the election timeout. When a heartbeat is late, it asks the broker
 * whether the leader still has a subscription. A broker knows at once when a process has ended, because the
 * connection ends.
 *
 * Invariants:
 * - Only "no responders" counts. A timeout, a response, or a broken connection of this member proves nothing.
 *   A paused or slow process keeps its subscriptions, so a leader never loses its leadership only because of
 *   load.
 * - A wrong result is harmless. Members that still get heartbeats refuse their vote, and the leader's next
 *   heartbeat ends the campaign. A broken route between two brokers makes the leader look lost only to the
 *   members behind it.
 */
export class LeaderLossDetector {
  #currentLeader: CurrentLeader | undefined;
  #lastHeartbeatAt = 0;
  #noProbeBefore = -Infinity;
  #checkTimer: Timer | undefined;
  #campaignTimer: Timer | undefined;
  /** The term of the last leader that was lost. */
  #lostLeaderTerm: Term | undefined;

  constructor(
    private readonly options: LeaderLossDetectorOptions,
    private readonly dependencies: {
      readonly clock: Clock;
      readonly logger: Logger;
      readonly raft: ActorRef<RaftMessage>;
      readonly peers: {
        /**
         * Asks the broker whether `to` has a subscription. `settled(true)`: the broker says that it has none.
         */
        probe(to: MemberId, withinMs: number, settled: (hasNoResponders: boolean) => void): void;
      };
      /** Called with each heartbeat of the leader. */
      readonly heartbeat: () => void;
      /** The voters of the applied configuration. */
      readonly voters: () => readonly MemberId[];
    },
  ) {}

  leadershipChanged({ role, term, leader }: Pick<LeadershipChange, "role" | "term" | "leader">): void {
    this.#checkTimer?.cancel();
    this.#currentLeader = role === "follower" && leader !== undefined ? { leader, term } : undefined;
    this.#lastHeartbeatAt = this.dependencies.clock.now();
    if (this.#currentLeader !== undefined) this.#scheduleCheck(this.#lateMs);
    // In a later term another member is campaigning. A second campaign would only delay it.
    if (leader !== undefined || term !== this.#lostLeaderTerm) this.#campaignTimer?.cancel();
  }

  /**
   * Schedules early campaigns at the start of this member. If the whole cluster has just started there is no
   * leader, and the voters need not wait for their election timeouts. A campaign against a live leader is
   * harmless, because the other members refuse their votes.
   */
  started(term: Term): void {
    const { firstMs, nextMs, campaignsMax } = AFTER_START;
    const { rank, count } = this.#rankAmong(this.dependencies.voters());
    if (rank < 0) return;
    this.#lostLeaderTerm = term;
    this.#campaignAfter(firstMs + rank * nextMs, count * nextMs, term, campaignsMax);
  }

  /**
   * Records a heartbeat of the leader. Other messages don't count, because only heartbeats come at regular
   * times.
   */
  onMessages(from: MemberId, messages: readonly Message[]): void {
    if (from !== this.#currentLeader?.leader || !messages.some(({ kind }) => kind === "heartbeat")) return;
    this.#lastHeartbeatAt = this.dependencies.clock.now();
    this.dependencies.heartbeat();
  }

  reconnected(): void {
    this.#noProbeBefore = this.dependencies.clock.now() + this.options.afterReconnectionMs;
  }

  stop(): void {
    this.#currentLeader = undefined;
    this.#checkTimer?.cancel();
    this.#campaignTimer?.cancel();
  }

  get #lateMs(): number {
    return LATE_HEARTBEAT_FACTOR * this.options.heartbeatMs;
  }

  #scheduleCheck(ms: number): void {
    this.#checkTimer = this.dependencies.clock.setTimer(ms, () => this.#checkLeader());
  }

  #checkLeader(): void {
    const current = this.#currentLeader;
    if (current === undefined) return;
    const now = this.dependencies.clock.now();
    const dueAt = Math.max(this.#lastHeartbeatAt + this.#lateMs, this.#noProbeBefore);
    if (now < dueAt) return this.#scheduleCheck(dueAt - now);
    this.dependencies.peers.probe(current.leader, this.options.heartbeatMs, (hasNoResponders) => {
      if (this.#currentLeader !== current) return;
      if (hasNoResponders && this.#lastHeartbeatAt < now) this.#onLeaderLost(current);
      // Keeps watching: if the leader comes back before an election, no leadership change is reported.
      this.#scheduleCheck(this.#lateMs);
    });
  }

  #onLeaderLost({ leader, term }: CurrentLeader): void {
    const { raft, logger, voters } = this.dependencies;
    logger.info("the leader is gone: the broker knows of nobody who receives for it", {
      leader: hexId(leader),
      term,
    });
    raft.tell({ kind: "leader-lost", leader, term });
    const { rank, count } = this.#rankAmong(voters().filter((id) => id !== leader));
    if (rank < 0) return;
    this.#lostLeaderTerm = term;
    this.#campaignTimer?.cancel();
    const everyMs = count * NEXT_CAMPAIGN_MS;
    this.#campaignAfter(FIRST_CAMPAIGN_MS + rank * NEXT_CAMPAIGN_MS, everyMs, term, CAMPAIGNS_MAX);
  }

  /**
   * Returns this member's rank in the order in which voters campaign, so that they don't split the vote.
   * `rank` is -1 if it is not among `voters`.
   */
  #rankAmong(voters: readonly MemberId[]): { readonly rank: number; readonly count: number } {
    const inOrder = [...voters].sort((a, b) => (a < b ? -1 : 1));
    return { rank: inOrder.indexOf(this.options.memberId), count: inOrder.length };
  }

  #campaignAfter(ms: number, everyMs: number, term: Term, times: number): void {
    if (times === 0) return;
    this.#campaignTimer = this.dependencies.clock.setTimer(ms, () => {
      this.dependencies.raft.tell({ kind: "campaign", term });
      this.#campaignAfter(everyMs, everyMs, term, times - 1);
    });
  }
}

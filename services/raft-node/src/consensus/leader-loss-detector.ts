import { type ActorRef, type Clock, hexId, type Timer } from "@quorate/base";
import type { MemberId, Message, Term } from "@quorate/raft";
import type { Logger } from "@quorate/telemetry";
import type { LeadershipChange, RaftMessage } from "../messages/raft-messages";

export interface LeaderLossDetectorOptions {
  readonly memberId: MemberId;
  readonly heartbeatMs: number;
  /**
   * How long this member refrains from probing the leader after reconnecting to a broker. The leader may
   * still be reconnecting too.
   */
  readonly afterReconnectionMs: number;
}

interface CurrentLeader {
  readonly leader: MemberId;
  readonly term: Term;
}

/** A heartbeat counts as late after this many heartbeat intervals. */
const LATE_AFTER_HEARTBEAT_INTERVALS = 1.5;
/**
 * After a leader is lost, the voters campaign one after another. The first voter waits this long, so that the
 * other voters have noticed the loss too.
 */
const FIRST_CAMPAIGN_DELAY_MS = 10;
/** The time between the campaigns of two voters. It gives the earlier voter time to win. */
const CAMPAIGN_SPACING_MS = 40;
/**
 * How many early campaigns (before the election timeout) each voter makes after a leader is lost. One attempt
 * may not be enough: it may reach voters that have not noticed the loss yet, and perhaps only one voter's log
 * is long enough to win. After the last attempt, the normal election timeout applies.
 */
const CAMPAIGNS_MAX = 5;
/**
 * The timing of the campaigns that a member makes right after its start, before the election timeout.
 * `firstMs` is the first voter's delay, and `nextMs` is the time between two voters. Both are longer than
 * after a leader loss, because the members start one after another, and a new leader's heartbeats need time
 * to arrive.
 */
const STARTUP_CAMPAIGN_TIMING = { firstMs: 200, nextMs: 100, campaignsMax: 8 };

/**
 * Detects the loss of a leader long before the election timeout. When a heartbeat is late, it asks the broker
 * whether the leader still has a subscription. A broker knows at once when a process has ended, because the
 * connection ends. If the leader's own broker hangs, no broker can tell. But the leader then closes its
 * direct connections, which counts the same.
 *
 * Invariants:
 * - A timeout, a response, or the loss of this member's own broker proves nothing. A paused or slow process
 *   keeps its subscriptions and connections, so a leader never loses its leadership only because of load.
 * - A wrong result is harmless. Members that still get heartbeats refuse their vote, and the leader's next
 *   heartbeat ends the campaign. A broken route between two brokers makes the leader look lost only to the
 *   members behind it.
 */
export class LeaderLossDetector {
  #currentLeader: CurrentLeader | undefined;
  #lastHeartbeatAt = 0;
  /** Whether this member had a direct connection to the leader at the last heartbeat. */
  #hadDirectConnection = false;
  /** The leader isn't probed before this time, because this member has only just reconnected to a broker. */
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
         * Asks the broker whether the member `to` has a subscription. `settled` gets `true` if the broker
         * reports "no responders".
         */
        probe(to: MemberId, withinMs: number, settled: (hasNoResponders: boolean) => void): void;
        hasDirectConnection(to: MemberId): boolean;
      };
      /** Called with each heartbeat of the leader. */
      readonly onHeartbeat: () => void;
      /** The voters of the applied configuration. */
      readonly voters: () => readonly MemberId[];
    },
  ) {}

  leadershipChanged({ role, term, leader }: Pick<LeadershipChange, "role" | "term" | "leader">): void {
    this.#checkTimer?.cancel();
    this.#currentLeader = role === "follower" && leader !== undefined ? { leader, term } : undefined;
    this.#lastHeartbeatAt = this.dependencies.clock.now();
    this.#hadDirectConnection = false;
    if (this.#currentLeader !== undefined) this.#scheduleCheck(this.#heartbeatLateAfterMs);
    // A later term means that another member is campaigning. A campaign of this member would only delay that
    // election.
    if (leader !== undefined || term !== this.#lostLeaderTerm) this.#campaignTimer?.cancel();
  }

  /**
   * Schedules early campaigns at the start of this member. If the whole cluster has just started there is no
   * leader, and the voters need not wait for their election timeouts. A campaign against a live leader is
   * harmless, because the other members refuse their votes.
   */
  started(term: Term): void {
    const { firstMs, nextMs, campaignsMax } = STARTUP_CAMPAIGN_TIMING;
    const { rank, count: voterCount } = this.#rankAmong(this.dependencies.voters());
    if (rank < 0) return;
    this.#lostLeaderTerm = term;
    this.#campaignAfter(firstMs + rank * nextMs, voterCount * nextMs, term, campaignsMax);
  }

  /**
   * Records a heartbeat of the leader. Other messages don't count, because only heartbeats come at regular
   * times.
   */
  onMessages(from: MemberId, messages: readonly Message[]): void {
    if (from !== this.#currentLeader?.leader || !messages.some(({ kind }) => kind === "heartbeat")) return;
    this.#lastHeartbeatAt = this.dependencies.clock.now();
    this.#hadDirectConnection = this.dependencies.peers.hasDirectConnection(from);
    this.dependencies.onHeartbeat();
  }

  /** This member has lost its broker, and has closed its direct connections itself. */
  disconnected(): void {
    this.#hadDirectConnection = false;
  }

  reconnected(): void {
    this.#noProbeBefore = this.dependencies.clock.now() + this.options.afterReconnectionMs;
  }

  stop(): void {
    this.#currentLeader = undefined;
    this.#checkTimer?.cancel();
    this.#campaignTimer?.cancel();
  }

  get #heartbeatLateAfterMs(): number {
    return LATE_AFTER_HEARTBEAT_INTERVALS * this.options.heartbeatMs;
  }

  #scheduleCheck(delayMs: number): void {
    this.#checkTimer = this.dependencies.clock.setTimer(delayMs, () => this.#checkLeader());
  }

  #checkLeader(): void {
    const currentLeader = this.#currentLeader;
    if (currentLeader === undefined) return;
    const now = this.dependencies.clock.now();
    const probeDueAt = Math.max(this.#lastHeartbeatAt + this.#heartbeatLateAfterMs, this.#noProbeBefore);
    if (now < probeDueAt) return this.#scheduleCheck(probeDueAt - now);
    const { peers } = this.dependencies;
    peers.probe(currentLeader.leader, this.options.heartbeatMs, (hasNoResponders) => {
      if (this.#currentLeader !== currentLeader) return;
      if (this.#lastHeartbeatAt < now) {
        if (hasNoResponders)
          this.#onLeaderLost(currentLeader, "the broker knows of nobody who receives for it");
        else if (this.#hadDirectConnection && !peers.hasDirectConnection(currentLeader.leader))
          this.#onLeaderLost(currentLeader, "its direct connection has closed, and it sends no heartbeats");
        // If the connection closes later, this member has closed it, because the leader is silent.
        this.#hadDirectConnection = false;
      }
      // Keep checking the leader. If the leader comes back before an election, no leadership change would
      // restart the checks.
      this.#scheduleCheck(this.#heartbeatLateAfterMs);
    });
  }

  #onLeaderLost({ leader, term }: CurrentLeader, evidence: string): void {
    const { raft, logger, voters } = this.dependencies;
    logger.info(`the leader is gone: ${evidence}`, { leader: hexId(leader), term });
    raft.tell({ kind: "leader-lost", leader, term });
    const { rank, count: voterCount } = this.#rankAmong(voters().filter((id) => id !== leader));
    if (rank < 0) return;
    this.#lostLeaderTerm = term;
    this.#campaignTimer?.cancel();
    const retryIntervalMs = voterCount * CAMPAIGN_SPACING_MS;
    this.#campaignAfter(
      FIRST_CAMPAIGN_DELAY_MS + rank * CAMPAIGN_SPACING_MS,
      retryIntervalMs,
      term,
      CAMPAIGNS_MAX,
    );
  }

  /**
   * Returns this member's rank in the order in which voters campaign, so that they don't split the vote.
   * `rank` is -1 if it is not among `voters`.
   */
  #rankAmong(voters: readonly MemberId[]): { readonly rank: number; readonly count: number } {
    const sortedVoters = [...voters].sort((a, b) => (a < b ? -1 : 1));
    return { rank: sortedVoters.indexOf(this.options.memberId), count: sortedVoters.length };
  }

  #campaignAfter(delayMs: number, retryIntervalMs: number, term: Term, attemptsLeft: number): void {
    if (attemptsLeft === 0) return;
    this.#campaignTimer = this.dependencies.clock.setTimer(delayMs, () => {
      this.dependencies.raft.tell({ kind: "campaign", term });
      this.#campaignAfter(retryIntervalMs, retryIntervalMs, term, attemptsLeft - 1);
    });
  }
}

import { type ActorRef, type Clock, hexId, type Timer } from "@quorate/base";
import type { MemberId, Message, Term } from "@quorate/raft";
import type { Logger } from "@quorate/service";
import type { LeadershipChange, RaftMessage } from "../messages/raft-messages";

export interface LeaderLossDetectorOptions {
  readonly memberId: MemberId;
  readonly heartbeatMs: number;
  /** The pause after this member has reconnected to a broker. The leader may still be reconnecting too. */
  readonly afterReconnectionMs: number;
}

interface Followed {
  readonly leader: MemberId;
  readonly term: Term;
}

/** A heartbeat counts as late after this many heartbeat intervals. */
const LATE = 1.5;
/**
 * Voters campaign one after another. The first waits this long, so that the others have noticed the loss too. Each further voter waits
 * until the one before it should have won.
 */
const FIRST_CAMPAIGN_MS = 10;
const NEXT_CAMPAIGN_MS = 40;
/**
 * Each voter campaigns several times. The first attempt may reach voters that have not noticed the loss yet, and
 * perhaps only one voter's log is long enough. After that the election timeout decides.
 */
const CAMPAIGNS_MAX = 5;
/**
 * After a start there is more time between campaigns: the members start one after another, and a leader must have time to make
 * itself heard.
 */
const AFTER_START = { firstMs: 200, nextMs: 100, campaignsMax: 8 };

/**
 * Detects the loss of a leader long before the election timeout. When a heartbeat is late, it asks the broker whether
 * the leader still has a subscription. A broker knows at once when a process has ended, because the connection ends.
 *
 * Invariants:
 * - Only "no responders" counts. A timeout, a response, or a broken connection of this member proves nothing. A paused
 *   or slow process keeps its subscriptions, so a leader never loses its leadership only because of load.
 * - A wrong result is harmless. Members that still hear the leader refuse their vote, and the leader's next heartbeat
 *   ends the campaign. A broken route between two brokers makes the leader look lost only to the members behind it.
 */
export class LeaderLossDetector {
  #followed: Followed | undefined;
  #heardAt = 0;
  #quietUntil = -Infinity;
  #watch: Timer | undefined;
  #campaign: Timer | undefined;
  /** The term of the last leader that was lost. */
  #lostIn: Term | undefined;

  constructor(
    private readonly options: LeaderLossDetectorOptions,
    private readonly dependencies: {
      readonly clock: Clock;
      readonly logger: Logger;
      readonly raft: ActorRef<RaftMessage>;
      readonly peers: {
        /** Asks the broker whether `to` has a subscription. `settled(true)`: the broker says that it has none. */
        probe(to: MemberId, withinMs: number, settled: (nobody: boolean) => void): void;
      };
      /** Called with each heartbeat of the leader. */
      readonly heartbeat: () => void;
      /** The voters of the applied configuration. */
      readonly voters: () => readonly MemberId[];
    },
  ) {}

  changed({ role, term, leader }: Pick<LeadershipChange, "role" | "term" | "leader">): void {
    this.#watch?.cancel();
    this.#followed = role === "follower" && leader !== undefined ? { leader, term } : undefined;
    this.#heardAt = this.dependencies.clock.now();
    if (this.#followed !== undefined) this.#watchFor(this.#lateMs);
    // In a later term another member is campaigning. A second campaign would only delay it.
    if (leader !== undefined || term !== this.#lostIn) this.#campaign?.cancel();
  }

  /**
   * Called at the start of this member. If the whole cluster has started, nobody leads, and its voters need not wait until their
   * election timeouts tell them. A campaign against a leader does no harm: see above.
   */
  started(term: Term): void {
    const { firstMs, nextMs, campaignsMax } = AFTER_START;
    const { place, count } = this.#placeAmong(this.dependencies.voters());
    if (place < 0) return;
    this.#lostIn = term;
    this.#campaignAfter(firstMs + place * nextMs, count * nextMs, term, campaignsMax);
  }

  /** Only heartbeats count, because they come at regular times. */
  heard(from: MemberId, messages: readonly Message[]): void {
    if (from !== this.#followed?.leader || !messages.some(({ kind }) => kind === "heartbeat")) return;
    this.#heardAt = this.dependencies.clock.now();
    this.dependencies.heartbeat();
  }

  reconnected(): void {
    this.#quietUntil = this.dependencies.clock.now() + this.options.afterReconnectionMs;
  }

  stop(): void {
    this.#followed = undefined;
    this.#watch?.cancel();
    this.#campaign?.cancel();
  }

  get #lateMs(): number {
    return LATE * this.options.heartbeatMs;
  }

  #watchFor(ms: number): void {
    this.#watch = this.dependencies.clock.setTimer(ms, () => this.#look());
  }

  #look(): void {
    const followed = this.#followed;
    if (followed === undefined) return;
    const now = this.dependencies.clock.now();
    const dueAt = Math.max(this.#heardAt + this.#lateMs, this.#quietUntil);
    if (now < dueAt) return this.#watchFor(dueAt - now);
    this.dependencies.peers.probe(followed.leader, this.options.heartbeatMs, (nobody) => {
      if (this.#followed !== followed) return;
      if (nobody && this.#heardAt < now) this.#lost(followed);
      // Keeps watching: if the leader comes back before an election, no leadership change is reported.
      this.#watchFor(this.#lateMs);
    });
  }

  #lost({ leader, term }: Followed): void {
    const { raft, logger, voters } = this.dependencies;
    logger.info("the leader is gone: the broker knows of nobody who receives for it", {
      leader: hexId(leader),
      term,
    });
    raft.tell({ kind: "leader-lost", leader, term });
    const { place, count } = this.#placeAmong(voters().filter((id) => id !== leader));
    if (place < 0) return;
    this.#lostIn = term;
    this.#campaign?.cancel();
    const everyMs = count * NEXT_CAMPAIGN_MS;
    this.#campaignAfter(FIRST_CAMPAIGN_MS + place * NEXT_CAMPAIGN_MS, everyMs, term, CAMPAIGNS_MAX);
  }

  /** The order in which members campaign, so that they don't take each other's votes. `place` is -1 for others. */
  #placeAmong(voters: readonly MemberId[]): { readonly place: number; readonly count: number } {
    const inOrder = [...voters].sort((a, b) => (a < b ? -1 : 1));
    return { place: inOrder.indexOf(this.options.memberId), count: inOrder.length };
  }

  #campaignAfter(ms: number, everyMs: number, term: Term, times: number): void {
    if (times === 0) return;
    this.#campaign = this.dependencies.clock.setTimer(ms, () => {
      this.dependencies.raft.tell({ kind: "campaign", term });
      this.#campaignAfter(everyMs, everyMs, term, times - 1);
    });
  }
}

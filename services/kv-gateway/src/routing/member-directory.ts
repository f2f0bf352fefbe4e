import { type Clock, type Timer, setAlignedTimer } from "@quorate/base";
import type { ByRole } from "@quorate/quorum";
import type { LeaderTracker } from "./leader-tracker";
import type { MemberId } from "./leader-view";
import { type NodeQueries, NODE_TIMEOUT_MS } from "./node-queries";

const MEMBER_LIST_REFRESH_MS = 5000;
/** The refresh interval of the member list until a node has responded for the first time. */
const INITIAL_REFRESH_MS = 200;

/**
 * The gateway's cached list of the cluster's members, as reported by the nodes. Until a node has responded,
 * all members that have sent a leader notice count as voters. The list may be out of date, so callers must
 * try another member if a member doesn't respond.
 */
export class MemberDirectory {
  /**
   * True if the gateway's home member has changed since the gateway started, for example because its
   * raft-node rejoined with a new id.
   */
  isHomeReplaced = false;
  #voters: readonly MemberId[] = [];
  #learners: readonly MemberId[] = [];
  #standbys: readonly MemberId[] = [];
  #roundRobinIndex = 0;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(
    /**
     * The gateway's home member, if it has one: the member whose id and status the gateway reports, and which
     * it tries first. `HomeMemberResolver` may change this field, so callers must not cache it.
     */
    public homeMember: MemberId | undefined,
    private readonly queries: NodeQueries,
    private readonly tracker: LeaderTracker,
    private readonly clock: Clock,
  ) {
    this.#refresh();
  }

  /**
   * Members that can answer linearizable reads. The current leader is always included, even if the list is
   * out of date.
   */
  get voters(): readonly MemberId[] {
    const voters = this.#voters.length > 0 ? this.#voters : this.#noticeSenders();
    const leader = this.tracker.leader?.member;
    return leader === undefined || voters.includes(leader) ? voters : [...voters, leader];
  }

  /** Voters, then learners. Learners only answer serializable reads and status requests. */
  get all(): readonly MemberId[] {
    return [...new Set([...this.voters, ...this.#learners])];
  }

  /** All members, the leader first if it is known. */
  get leaderFirst(): readonly MemberId[] {
    const leader = this.tracker.leader?.member;
    return leader === undefined ? this.all : [leader, ...this.all.filter((member) => member !== leader)];
  }

  /** Returns whether the last response lists `member` as a learner. */
  isLearner(member: MemberId): boolean {
    return this.#learners.includes(member);
  }

  isStandby(member: MemberId): boolean {
    return this.#standbys.includes(member);
  }

  /**
   * The members in the cached list, plus all members that have sent a leader notice. The cached list alone
   * may be incomplete, because it may come from a lagging member.
   */
  get knownMembers(): readonly MemberId[] {
    return [...new Set([...this.all, ...this.#noticeSenders()])];
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #refresh(): void {
    const hasList = this.#voters.length > 0;
    // Ask a different node each time, so that one node with a stale view can't keep the list stale. Also ask
    // nodes that aren't in the list, because all listed members may have been replaced.
    const candidates = this.knownMembers;
    const memberToAsk = candidates[this.#roundRobinIndex % Math.max(1, candidates.length)] ?? this.homeMember;
    this.#roundRobinIndex += 1;
    this.#timer = setAlignedTimer(this.clock, hasList ? MEMBER_LIST_REFRESH_MS : INITIAL_REFRESH_MS, () =>
      this.#refresh(),
    );
    if (memberToAsk === undefined) return;
    this.queries.status(memberToAsk, NODE_TIMEOUT_MS, (status) => {
      if (this.#isClosed || status === undefined || status.members.length === 0) return;
      const idsByRole: ByRole<MemberId[]> = { voter: [], learner: [] };
      for (const { id, role } of status.members) idsByRole[role].push(id);
      this.#voters = idsByRole.voter;
      this.#learners = idsByRole.learner;
      this.#standbys = status.members.filter(({ isStandby }) => isStandby).map(({ id }) => id);
    });
  }

  #noticeSenders(): readonly MemberId[] {
    const senders = [...this.tracker.members];
    const { homeMember } = this;
    return homeMember === undefined || senders.includes(homeMember) ? senders : [homeMember, ...senders];
  }
}

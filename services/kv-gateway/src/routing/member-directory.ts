import { type Clock, type Timer, setAlignedTimer } from "@quorate/base";
import type { ByRole } from "@quorate/quorum";
import type { LeaderTracker } from "./leader-tracker";
import type { MemberId } from "./leader-view";
import { type NodeQueries, NODE_TIMEOUT_MS } from "./node-queries";

const REFRESH_MS = 5000;
/** The refresh interval until the first response. */
const INITIAL_REFRESH_MS = 200;

/**
 * The members of the cluster, as reported by the nodes. Until the first response, all members that sent a
 * notice about the leader count as voters. The list may be out of date, so callers must try another member if
 * one doesn't answer.
 */
export class MemberDirectory {
  /** True if the home member has taken the place of an earlier one while this gateway ran. */
  isHomeReplaced = false;
  #voters: readonly MemberId[] = [];
  #learners: readonly MemberId[] = [];
  #standbys: readonly MemberId[] = [];
  #roundRobin = 0;
  #timer: Timer | undefined;
  #closed = false;

  constructor(
    /**
     * The member that this gateway represents, if any. It is tried first. `HomeMemberResolver` changes it, so
     * keep no copy.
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
   * The listed members and all that have sent a notice, because the list may come from a member that lags.
   */
  get knownMembers(): readonly MemberId[] {
    return [...new Set([...this.all, ...this.#noticeSenders()])];
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #refresh(): void {
    const hasList = this.#voters.length > 0;
    // Ask another node each time, so that one with an old view can't keep the list old. Include nodes that
    // aren't in the list, since all of its members may have been replaced.
    const candidates = this.knownMembers;
    const target = candidates[this.#roundRobin % Math.max(1, candidates.length)] ?? this.homeMember;
    this.#roundRobin += 1;
    this.#timer = setAlignedTimer(this.clock, hasList ? REFRESH_MS : INITIAL_REFRESH_MS, () =>
      this.#refresh(),
    );
    if (target === undefined) return;
    this.queries.status(target, NODE_TIMEOUT_MS, (status) => {
      if (this.#closed || status === undefined || status.members.length === 0) return;
      const lists: ByRole<MemberId[]> = { voter: [], learner: [] };
      for (const { id, role } of status.members) lists[role].push(id);
      this.#voters = lists.voter;
      this.#learners = lists.learner;
      this.#standbys = status.members.filter(({ isStandby }) => isStandby).map(({ id }) => id);
    });
  }

  #noticeSenders(): readonly MemberId[] {
    const senders = [...this.tracker.members];
    const { homeMember } = this;
    return homeMember === undefined || senders.includes(homeMember) ? senders : [homeMember, ...senders];
  }
}

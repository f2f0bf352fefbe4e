import type { Clock, Instant } from "@quorate/base";
import type { LeaderTracker } from "./leader-tracker";
import type { MemberId } from "./leader-view";
import type { MemberDirectory } from "./member-directory";
import type { TargetSelector, MemberFailure } from "./reader";
import type { UnresponsiveMembers } from "./unresponsive-members";

/**
 * Which members get reads:
 * - "spread": all members, round robin.
 * - "leader": the leader, which needs no other member to find the read index.
 * - "auto": the leader while only one batch is in flight, for low latency. With more batches, the gateway's
 *   home member, or round robin if it has none.
 * - "home": the gateway's home member.
 */
export type ReadPreference = "auto" | "spread" | "leader" | "home";

export interface ReadTargetsOptions {
  readonly preference: ReadPreference;
  /**
   * The preference that replaces `preference` while the gateway has a home member (a member whose id and
   * status it reports).
   */
  readonly preferenceWithHome?: ReadPreference;
  /** Returns true while the leader is at another site than the gateway's own (home) member. */
  readonly isLeaderFar?: (() => boolean) | undefined;
  /** Whether learners may be chosen. They can't serve linearizable reads. */
  readonly learners: boolean;
  /**
   * After a member fails to respond, it is avoided for this many milliseconds, provided that other members
   * are available.
   */
  readonly avoidMs: number;
}

/**
 * After the gateway's own (home) member has failed a read, reads go to the leader for this long even if the
 * leader is at another site. The home member may be catching up over the link between the sites.
 */
const HOME_MEMBER_CATCH_UP_MS = 30_000;

/**
 * Chooses the member that serves a read. Any member gives a correct result, so the choice only affects
 * latency and load.
 */
export class ReadTargets implements TargetSelector {
  readonly #avoidedUntil = new Map<MemberId, Instant>();
  #roundRobinIndex = 0;
  #homeMemberFailedAt = -Infinity;

  constructor(
    private readonly options: ReadTargetsOptions,
    private readonly directory: MemberDirectory,
    private readonly tracker: LeaderTracker,
    private readonly clock: Clock,
    private readonly unresponsive: UnresponsiveMembers,
  ) {}

  /**
   * Chooses a member.
   *
   * @param triedMembers Members that refused this batch or didn't respond. They are chosen again only if all
   *   have been tried.
   */
  choose(triedMembers: ReadonlySet<MemberId>, isOnlyBatchInFlight: boolean): MemberId | undefined {
    const members = this.options.learners ? this.directory.all : this.directory.voters;
    if (members.length === 0) return undefined;
    const responsiveMembers = filterOrKeepAll(members, (member) => !this.unresponsive.has(member));
    const untriedMembers = filterOrKeepAll(responsiveMembers, (member) => !triedMembers.has(member));
    return this.#pickFromCandidates(
      filterOrKeepAll(untriedMembers, (member) => !this.#isAvoided(member)),
      isOnlyBatchInFlight,
    );
  }

  failed(member: MemberId, failure: MemberFailure): void {
    if (failure.kind === "silent") this.unresponsive.add(member);
    if (member === this.directory.homeMember) this.#homeMemberFailedAt = this.clock.now();
    this.#avoidedUntil.set(member, this.clock.now() + this.options.avoidMs);
  }

  succeeded(member: MemberId): void {
    if (this.#avoidedUntil.size > 0) this.#avoidedUntil.delete(member);
  }

  #pickFromCandidates(candidates: readonly MemberId[], isOnlyBatchInFlight: boolean): MemberId | undefined {
    const preferred = this.#preferredMember(candidates, isOnlyBatchInFlight);
    if (preferred !== undefined && candidates.includes(preferred)) return preferred;
    this.#roundRobinIndex = (this.#roundRobinIndex + 1) >>> 0;
    // Avoid standbys (learners at another site). A standby may be behind a slow link, whose bandwidth is
    // needed for replication.
    const nonStandbys = candidates.filter((member) => !this.directory.isStandby(member));
    return (
      nonStandbys[this.#roundRobinIndex % nonStandbys.length] ??
      candidates[this.#roundRobinIndex % candidates.length]
    );
  }

  #preferredMember(candidates: readonly MemberId[], isOnlyBatchInFlight: boolean): MemberId | undefined {
    const { homeMember } = this.directory;
    const preference =
      (homeMember === undefined ? undefined : this.options.preferenceWithHome) ?? this.options.preference;
    if (preference === "spread") return undefined;
    const prefersLeader =
      preference === "leader" ||
      (preference === "auto" && isOnlyBatchInFlight && !this.#isHomeMemberBetter(candidates));
    return prefersLeader ? this.tracker.leader?.member : homeMember;
  }

  /**
   * Whether the gateway's own (home) member is a better target than a leader at another site. A ReadIndex
   * from the home member also takes one round trip between the sites, but the values don't have to cross that
   * link.
   */
  #isHomeMemberBetter(candidates: readonly MemberId[]): boolean {
    return (
      candidates.includes(this.directory.homeMember!) &&
      this.options.isLeaderFar?.() === true &&
      this.clock.now() - this.#homeMemberFailedAt > HOME_MEMBER_CATCH_UP_MS
    );
  }

  #isAvoided(member: MemberId): boolean {
    const avoidedUntil = this.#avoidedUntil.get(member);
    return avoidedUntil !== undefined && avoidedUntil > this.clock.now();
  }
}

/** Returns the members for which `isBetter` is true, or all members if it is true for none. */
function filterOrKeepAll(
  members: readonly MemberId[],
  isBetter: (member: MemberId) => boolean,
): readonly MemberId[] {
  const betterMembers = members.filter(isBetter);
  return betterMembers.length > 0 ? betterMembers : members;
}

/** Chooses the leader, for requests that no other member can answer. */
export class LeaderTarget implements TargetSelector {
  constructor(private readonly tracker: LeaderTracker) {}

  choose(): MemberId | undefined {
    return this.tracker.leader?.member;
  }

  failed(member: MemberId, failure: MemberFailure): void {
    const { leader } = this.tracker;
    if (failure.kind === "refused") {
      const { term, leader: reportedLeader } = failure.refusal;
      if (term > 0) this.tracker.learn({ sender: member, term, leader: reportedLeader });
    } else if (failure.kind === "absent" && leader?.member === member) this.tracker.suspect(leader);
  }

  succeeded(): void {
    // Nothing to do: there is only one candidate.
  }
}

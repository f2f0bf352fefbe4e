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
 * - "auto": the leader while there is one batch at a time, for low latency. If there are more, the member
 *   that the gateway represents, or round robin if it represents none.
 * - "home": the member that the gateway represents.
 */
export type ReadPreference = "auto" | "spread" | "leader" | "home";

export interface ReadTargetsOptions {
  readonly preference: ReadPreference;
  /** The preference that applies instead of `preference` while the gateway has a home member. */
  readonly preferenceWithHome?: ReadPreference;
  /** True while the leader is at another site than the home member. */
  readonly isLeaderFar?: (() => boolean) | undefined;
  /** Whether learners may be chosen. They can't serve linearizable reads. */
  readonly learners: boolean;
  /** The time for which a member that didn't answer is avoided if there are others, in milliseconds. */
  readonly avoidMs: number;
}

/**
 * After the home member has failed a read, a distant leader serves reads for this long: the member may be
 * catching up over the link between the sites.
 */
const CATCH_UP_MS = 30_000;

/** Chooses the member for a read. Every choice is correct, but some are faster. */
export class ReadTargets implements TargetSelector {
  readonly #avoidedUntil = new Map<MemberId, Instant>();
  #roundRobin = 0;
  #homeFailedAt = -Infinity;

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
   * @param tried Members that refused this batch or didn't respond. They are chosen again only if all have
   *   been tried.
   */
  choose(tried: ReadonlySet<MemberId>, isOnlyBatch: boolean): MemberId | undefined {
    const members = this.options.learners ? this.directory.all : this.directory.voters;
    if (members.length === 0) return undefined;
    const responsive = preferring(members, (member) => !this.unresponsive.has(member));
    const untried = preferring(responsive, (member) => !tried.has(member));
    return this.#prefer(
      preferring(untried, (member) => !this.#isAvoided(member)),
      isOnlyBatch,
    );
  }

  failed(member: MemberId, failure: MemberFailure): void {
    if (failure.kind === "silent") this.unresponsive.add(member);
    if (member === this.directory.homeMember) this.#homeFailedAt = this.clock.now();
    this.#avoidedUntil.set(member, this.clock.now() + this.options.avoidMs);
  }

  succeeded(member: MemberId): void {
    if (this.#avoidedUntil.size > 0) this.#avoidedUntil.delete(member);
  }

  #prefer(candidates: readonly MemberId[], isOnlyBatch: boolean): MemberId | undefined {
    const preferred = this.#preferred(candidates, isOnlyBatch);
    if (preferred !== undefined && candidates.includes(preferred)) return preferred;
    this.#roundRobin = (this.#roundRobin + 1) >>> 0;
    // A standby may lie behind a slow link, which its replication needs.
    const near = candidates.filter((member) => !this.directory.isStandby(member));
    return near[this.#roundRobin % near.length] ?? candidates[this.#roundRobin % candidates.length];
  }

  #preferred(candidates: readonly MemberId[], isOnlyBatch: boolean): MemberId | undefined {
    const { homeMember } = this.directory;
    const preference =
      (homeMember === undefined ? undefined : this.options.preferenceWithHome) ?? this.options.preference;
    if (preference === "spread") return undefined;
    const toLeader =
      preference === "leader" || (preference === "auto" && isOnlyBatch && !this.#isHomeBetter(candidates));
    return toLeader ? this.tracker.leader?.member : homeMember;
  }

  /**
   * Whether the home member is better than a distant leader. Its read index takes one round trip too, and the
   * values stay off the link between the sites.
   */
  #isHomeBetter(candidates: readonly MemberId[]): boolean {
    return (
      candidates.includes(this.directory.homeMember!) &&
      this.options.isLeaderFar?.() === true &&
      this.clock.now() - this.#homeFailedAt > CATCH_UP_MS
    );
  }

  #isAvoided(member: MemberId): boolean {
    const until = this.#avoidedUntil.get(member);
    return until !== undefined && until > this.clock.now();
  }
}

/** Returns the better members, or all if there is none. */
function preferring(
  members: readonly MemberId[],
  isBetter: (member: MemberId) => boolean,
): readonly MemberId[] {
  const better = members.filter(isBetter);
  return better.length > 0 ? better : members;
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
      const { term, leader: named } = failure.refusal;
      if (term > 0) this.tracker.learn({ sender: member, term, leader: named });
    } else if (failure.kind === "absent" && leader?.member === member) this.tracker.suspect(leader);
  }

  succeeded(): void {
    // Nothing to do: there is only one candidate.
  }
}

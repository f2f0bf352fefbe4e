import { hexId, type Instant } from "@quorate/base";
import type { StandbyFlag } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import type { Membership } from "@quorate/state-machine";

export const DEFAULT_LEADER_PRIORITY = 1;

/** A member's site, leader priority and standby role, as set by its command-line flags. */
export interface Placement extends StandbyFlag {
  readonly site?: string | undefined;
  readonly leaderPriority: number;
}

/**
 * The member that an operator has made leader with `move-leader`, and the term in which that member then
 * leads.
 */
export interface ChosenLeader {
  readonly id: MemberId;
  readonly term: number;
}

/** The message with which a member tells all others its site, leader priority and standby role. */
export interface PlacementAnnouncement extends Placement {
  readonly kind: "introduction";
  readonly id: MemberId;
  /**
   * The site of each member that the sender knows, by member id in hexadecimal. Members pass these on,
   * because a member that is down can't announce its own site.
   */
  readonly sites: Readonly<Record<string, string>>;
  /**
   * The target of an operator's `move-leader`. That member keeps the leadership in its term, regardless of
   * priorities.
   */
  readonly chosen?: ChosenLeader | undefined;
}

const ANNOUNCE_EVERY_MS = 2000;
/**
 * A member's leader priority expires unless it is announced again within this time. Expiry is needed because
 * a member that restarts without a priority sends no announcement to withdraw the old one.
 */
const PRIORITY_TTL_MS = 5 * ANNOUNCE_EVERY_MS;

/**
 * Tracks the sites and leader priorities of the members. No vote and no commit depends on these values, so
 * they need not be in the log, and a flag can change them at any start. Members announce the values directly
 * to each other. A member with neither a site nor a priority announces nothing.
 */
export class Placements {
  /** The site of each member, by its id in hexadecimal. */
  readonly #sites = new Map<string, string | undefined>();
  readonly #priorities = new Map<MemberId, { readonly priority: number; readonly receivedAt: Instant }>();
  /** The target of the last `move-leader` request that this member received as the leader. */
  #chosenLeader: ChosenLeader | undefined;
  /**
   * The last term in which this member leads because of a `move-leader`. This can't be derived from
   * `#chosenLeader`, because a refused `move-leader` may have overwritten that field with another member.
   */
  #lastTermAsChosenLeader = 0;
  #announcedAt = -Infinity;
  /** True if a peer still lists this member under the site that it had before a restart. */
  #hasPeerWithStaleSite = false;

  constructor(
    private readonly memberId: MemberId,
    readonly own: Placement,
  ) {
    this.#sites.set(hexId(memberId), own.site);
  }

  /** The known sites, by the members' ids in hexadecimal. */
  get sites(): Record<string, string> {
    return Object.fromEntries(
      [...this.#sites].flatMap(([id, site]) => (site === undefined ? [] : [[id, site]])),
    );
  }

  siteOf(member: MemberId): string | undefined {
    return this.#sites.get(hexId(member));
  }

  priorityOf(member: MemberId, now: Instant): number {
    const announcedPriority = this.#priorities.get(member);
    return announcedPriority !== undefined && now - announcedPriority.receivedAt < PRIORITY_TTL_MS
      ? announcedPriority.priority
      : DEFAULT_LEADER_PRIORITY;
  }

  /** Whether an operator's `move-leader` named this member as the leader of the given term. */
  isChosenIn(term: number): boolean {
    return this.#lastTermAsChosenLeader === term;
  }

  receiveAnnouncement(
    { id, site, leaderPriority, sites, chosen }: PlacementAnnouncement,
    now: Instant,
  ): void {
    for (const [otherId, otherSite] of Object.entries(sites))
      if (!this.#sites.has(otherId)) this.#sites.set(otherId, otherSite);
    this.#sites.set(hexId(id), site);
    this.#priorities.set(id, { priority: leaderPriority, receivedAt: now });
    this.#hasPeerWithStaleSite ||= (sites[hexId(this.memberId)] ?? this.own.site) !== this.own.site;
    if (chosen?.id === this.memberId)
      this.#lastTermAsChosenLeader = Math.max(this.#lastTermAsChosenLeader, chosen.term);
  }

  /**
   * Records an operator's `move-leader`, and makes the next announcement due at once, so that the other
   * members learn of it.
   */
  choose(chosen: ChosenLeader): void {
    this.#chosenLeader = chosen;
    if (chosen.id === this.memberId) this.#lastTermAsChosenLeader = chosen.term;
    this.#announcedAt = -Infinity;
  }

  /**
   * Updates the sites after a membership change. Also makes the next announcement due at once, because a new
   * member may not know this member's site yet.
   */
  membersChanged({ members, removed }: Pick<Membership, "members" | "removed">): void {
    for (const { id, site } of members)
      if (site !== undefined && !this.#sites.has(hexId(id))) this.#sites.set(hexId(id), site);
    this.#announcedAt = -Infinity;
    for (const id of removed) {
      this.#sites.delete(hexId(id));
      this.#priorities.delete(id);
    }
  }

  /** Returns the announcement that this member must send now, if any. */
  takeAnnouncement(term: number, now: Instant): PlacementAnnouncement | undefined {
    if (now - this.#announcedAt < ANNOUNCE_EVERY_MS) return undefined;
    const chosenLeader =
      this.#chosenLeader !== undefined && this.#chosenLeader.term >= term ? this.#chosenLeader : undefined;
    const hasPlacement = this.own.site !== undefined || this.own.leaderPriority !== DEFAULT_LEADER_PRIORITY;
    if (
      !hasPlacement &&
      !this.#hasPeerWithStaleSite &&
      (chosenLeader === undefined || this.#priorities.size === 0)
    )
      return undefined;
    this.#announcedAt = now;
    this.#hasPeerWithStaleSite = false;
    return { kind: "introduction", id: this.memberId, ...this.own, sites: this.sites, chosen: chosenLeader };
  }
}

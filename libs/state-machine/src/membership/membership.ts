import { isStandby, type MemberRole, type StandbyFlag, type Standing } from "@quorate/quorum";
import type { Configuration, MemberId } from "@quorate/raft";
import { CLUSTER_VERSION_FIRST, type OldFailover } from "../migrations/old-rules";

/** The attributes of a member. `configuration` says whether it votes. */
export interface ClusterMember {
  /** A random id. It is never used again after the member's removal. */
  readonly id: MemberId;
  /** Empty until the member publishes it. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /** The highest cluster version that the member can apply, if published. */
  readonly clusterVersionMax?: number;
  /** From `--site`, if published. */
  readonly site?: string;
  /**
   * What healing plans for a learner, or for a voter that a switch is demoting. A plain learner that an
   * operator added has none, and healing leaves it alone.
   */
  readonly standing?: Standing;
  /**
   * The voter that this joining learner will replace. That member stays a voter until then. A spare with this
   * field waits to replace only that voter.
   */
  readonly replaces?: MemberId;
}

/** A record of a member that has left or that healing has replaced. */
export interface Departure {
  readonly id: MemberId;
  readonly name: string;
  /**
   * The reason. "lost": the member came back without its data. "silent": it was unresponsive, and a spare
   * replaced it. "left": it requested its removal.
   */
  readonly why: "lost" | "silent" | "left";
  /** The time of the departure by the leader's clock, in milliseconds since 1970. */
  readonly at: number;
}

/**
 * The replicated membership. Only `configuration` says who votes and who is a learner. While it is joint,
 * members of its outgoing half are still members.
 */
export interface Membership {
  /** False until the entry with the initial members is applied. */
  readonly isBootstrapped: boolean;
  readonly clusterId: bigint;
  /** Decides by which rules entries are applied. It never falls. See `cluster-version.ts`. */
  readonly clusterVersion: number;
  /** Ascending by id. */
  readonly members: readonly ClusterMember[];
  /**
   * The ids of removed members, ascending. They are kept for ever, because a removed member must never come
   * back under its id.
   */
  readonly removed: readonly MemberId[];
  readonly configuration: Configuration;
  /** Ids of the newest changes, oldest first. A repeated change has no effect. */
  readonly changes: readonly bigint[];
  /**
   * The most recent departures, oldest first. They limit how often a member is replaced, and decide who may
   * rejoin.
   */
  readonly departures?: readonly Departure[];
  /** Missing until a witness is set, and after a restore. */
  readonly witness?: WitnessSetting;
  /**
   * Set from a recovery until a client's first write. Until then the recovery can be cancelled without a
   * loss.
   */
  readonly isUnused?: true | undefined;
  /**
   * The source of a failover, if it is at a site that shall not vote. It becomes a standby once the others
   * vote.
   */
  readonly interimVoter?: MemberId | undefined;
  /**
   * Marks a pending revision jump. It is set from a restore or `--force-new-cluster` until the entry "jump".
   * The jump must land above this revision, and above the store's. Members that were restored minutes apart
   * may have seen different backups. So the number may differ between members, and only the leader's counts.
   */
  readonly jumpAbove?: number | undefined;
}

/**
 * True if the member has started at least once. At its first start it publishes its version, and its client
 * URLs if it has any.
 */
export function hasEverStarted({ clientUrls, clusterVersionMax }: ClusterMember): boolean {
  return clientUrls.length > 0 || clusterVersionMax !== undefined;
}

/**
 * Whether a revision jump is pending. Clients may then know the next revisions from writes that were lost, so
 * the state must not be served.
 */
export function hasPendingRevisionJump({ jumpAbove }: Membership): boolean {
  return jumpAbove !== undefined;
}

/** The membership's data about the witness, besides the witness keys in its configuration. */
export interface WitnessSetting {
  /**
   * The address of the witness store, in which new objects are created. It is empty if an operator has
   * removed the witness, and `--witness` doesn't bring it back then. It is `undefined` after
   * `--force-new-cluster` or a failover, and `--witness` then decides again.
   */
  readonly address?: string | undefined;
  /**
   * The most recent witness keys that the voters no longer use, oldest first. They are replicated, because
   * any later leader may be the one that can delete their objects.
   */
  readonly formerObjects: readonly string[];
}

/** The membership of a store before the cluster is bootstrapped. */
export const EMPTY_MEMBERSHIP: Membership = {
  isBootstrapped: false,
  clusterId: 0n,
  clusterVersion: CLUSTER_VERSION_FIRST,
  members: [],
  removed: [],
  configuration: { incoming: [], outgoing: [], learners: [] },
  changes: [],
};

/** A membership change in the log. */
export interface MembershipRequest {
  /** 64 random bits chosen by the proposer; 0 for changes that may be repeated. */
  readonly changeId: bigint;
  readonly change: MembershipChange;
}

export type MembershipChange =
  /**
   * Bootstraps the cluster with its initial members, all of them voters. It has no effect if the cluster is
   * already bootstrapped.
   */
  | { readonly kind: "found"; readonly clusterId: bigint; readonly members: readonly ClusterMember[] }
  | {
      readonly kind: "add";
      readonly member: ClusterMember;
      readonly role: MemberRole;
      /**
       * The request is refused if there are already this many learners. It is the proposer's option, so that
       * all members decide alike.
       */
      readonly learnersMax: number;
    }
  | { readonly kind: "promote"; readonly id: MemberId }
  | { readonly kind: "remove"; readonly id: MemberId }
  /** `by`, a new member or a learner, replaces the voter `id`. Finished when "leave-joint" is applied. */
  | { readonly kind: "replace"; readonly id: MemberId; readonly by: ClusterMember }
  | { readonly kind: "update"; readonly id: MemberId; readonly peerUrls: readonly string[] }
  /**
   * Sets the attributes that a member publishes. Its `--standby` applies only if it is a learner without a
   * `standing`.
   */
  | (StandbyFlag & {
      readonly kind: "publish";
      readonly id: MemberId;
      readonly name: string;
      readonly clientUrls: readonly string[];
      /** The highest cluster version that the member can apply; 0: not published. */
      readonly clusterVersionMax: number;
      readonly site?: string | undefined;
    })
  /**
   * The quorum is lost for good, so the cluster starts again as cluster `clusterId` with this one member. It
   * is never proposed: `--force-new-cluster` writes it into the log of the survivor, where it counts as
   * committed.
   */
  | {
      readonly kind: "refound";
      readonly clusterId: bigint;
      readonly member: ClusterMember;
      /** If set, the new cluster must make a revision jump before it serves. */
      readonly jumps?: true;
    }
  /**
   * The revision jump, which the leader adds if one is pending. The cluster continues at `revision`, and
   * everything before it is compacted. Without a pending jump the entry has no effect.
   */
  | { readonly kind: "jump"; readonly revision: number }
  /**
   * A recovery: the cluster continues as `clusterId` at `revision`, with `member` as its only voter at first.
   * Like "refound", it is written into that member's log, and never proposed. The members at `sites` become
   * voters as they rejoin. Without sites, the former voters do.
   */
  | {
      readonly kind: "recover";
      readonly clusterId: bigint;
      readonly member: ClusterMember;
      readonly revision: number;
      readonly sites: readonly string[];
    }
  | HealingChange
  /**
   * These members become the only voters, and the other voters become standbys. Finished when "leave-joint"
   * is applied.
   */
  | { readonly kind: "switch"; readonly voters: readonly MemberId[] }
  | OldFailover
  /**
   * Sets the address of the witness store, and replaces the voters' witness key by `object`. No other change
   * sets a witness key, so new voters begin without one. Finished when "leave-joint" is applied.
   */
  | { readonly kind: "witness"; readonly address: string; readonly object?: string }
  /** Added by the leader, if every member can apply the version. */
  | { readonly kind: "raise-version"; readonly version: number }
  /** Added by the leader to end a joint configuration. */
  | { readonly kind: "leave-joint" };

/** The membership changes of automatic healing. `at` is the time of the {@link Departure}. */
export type HealingChange =
  /**
   * Adds a learner. `former` has lost its data: a learner is removed at once, and a voter stays until it is
   * replaced.
   */
  | {
      readonly kind: "admit";
      readonly member: ClusterMember;
      readonly former?: MemberId;
      readonly at: number;
    }
  /** The spare `by` replaces the unresponsive voter `id`. Finished when "leave-joint" is applied. */
  | { readonly kind: "displace"; readonly id: MemberId; readonly by: MemberId; readonly at: number }
  /** Removes a member at its own request. */
  | { readonly kind: "leave"; readonly id: MemberId; readonly at: number };

export type MembershipError =
  | { readonly code: "member-exists" }
  | { readonly code: "peer-urls-exist" }
  | { readonly code: "member-not-found" }
  | { readonly code: "member-not-learner" }
  | { readonly code: "too-many-learners" }
  /** Without voters the cluster could never decide again. */
  | { readonly code: "no-voters-left" }
  /** Another change is unfinished, or the cluster isn't bootstrapped. A leader refuses such proposals. */
  | { readonly code: "membership-unsettled" };

export function isLearner(membership: Membership, id: MemberId): boolean {
  return membership.configuration.learners.includes(id);
}

/**
 * Whether a member's `--standby` takes effect. It doesn't for a voter, nor for a learner that healing has
 * other plans for.
 */
export function becomesStandby(
  membership: Membership,
  member: ClusterMember,
  hasFlag: boolean | undefined,
): boolean {
  return hasFlag === true && isLearner(membership, member.id) && member.standing === undefined;
}

/**
 * Returns the members that become voters when the cluster switches to `site`. Spares and plain learners stay
 * what they are.
 */
export function votersAt(membership: Membership, site: string): ClusterMember[] {
  return membership.members.filter((member) => member.site === site && votesWithItsSite(membership, member));
}

export function votesWithItsSite(membership: Membership, member: ClusterMember): boolean {
  return !isLearner(membership, member.id) || isStandby(member) || member.standing === "joining";
}

export function standbysOf({ members }: Membership): ClusterMember[] {
  return members.filter(isStandby);
}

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
   * What auto-healing plans for this member: to promote it ("joining"), or to keep it as a "spare" or a
   * "standby". It is set for learners, and for a voter that a switchover is demoting. A plain learner that an
   * operator added has none, and auto-healing leaves it alone.
   */
  readonly standing?: Standing;
  /**
   * The id of the voter that this learner will replace. Until then, the replaced member keeps its vote. A
   * spare with this field replaces no other voter.
   */
  readonly replaces?: MemberId;
}

/** A record of a member that has left the cluster, or that auto-healing has replaced. */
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
  /**
   * The cluster version, which decides by which rules entries are applied. The version never decreases. See
   * `cluster-version.ts`.
   */
  readonly clusterVersion: number;
  /** Ascending by id. */
  readonly members: readonly ClusterMember[];
  /**
   * The ids of removed members, ascending. They are kept for ever, because a removed member must never come
   * back under its id.
   */
  readonly removed: readonly MemberId[];
  readonly configuration: Configuration;
  /**
   * The ids of the newest membership changes, oldest first. A change whose id is listed here is a retry, and
   * has no effect.
   */
  readonly changes: readonly bigint[];
  /**
   * The most recent records of members that left or were replaced, oldest first. These records limit how
   * often auto-healing replaces a member, and decide which members may rejoin.
   */
  readonly departures?: readonly Departure[];
  /** Missing until a witness is set, and after a restore. */
  readonly witness?: WitnessSetting;
  /**
   * Set by a recovery, and cleared by the first write of a client. While it is set, the recovery can be
   * cancelled without losing data.
   */
  readonly isUnused?: true | undefined;
  /**
   * The member that a failover started from, if the members at its site are not meant to vote. It votes only
   * temporarily, and becomes a standby once the intended voters have taken over.
   */
  readonly interimVoter?: MemberId | undefined;
  /**
   * Set while a revision jump is pending: the cluster must skip the revisions that lost writes may have used.
   * A restore or `--force-new-cluster` sets this field, and the entry "jump" clears it. The new revision must
   * be above this value and above the store's revision. Members that were restored minutes apart may have
   * seen different backups. So the value may differ between members, and only the leader's value counts.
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
 * Whether the cluster must still skip ahead to a new revision after a restore or `--force-new-cluster`. Until
 * then the state must not be served, because clients may know the next revisions from writes that were lost.
 */
export function hasPendingRevisionJump({ jumpAbove }: Membership): boolean {
  return jumpAbove !== undefined;
}

/** The membership's data about the witness, besides the witness keys in its configuration. */
export interface WitnessSetting {
  /**
   * The address of the witness store, in which new witness objects are created. An empty string means that an
   * operator has removed the witness, and `--witness` is then ignored. `undefined` is set by
   * `--force-new-cluster` or a failover, and `--witness` then takes effect again.
   */
  readonly address?: string | undefined;
  /**
   * The keys of the most recent witness objects that the voters no longer use, oldest first. The keys are
   * replicated, because deleting the objects may fall to any later leader.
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
       * The request is refused if there are already this many learners. The proposer copies its own setting
       * into the request, so that all members decide alike.
       */
      readonly learnersMax: number;
    }
  | { readonly kind: "promote"; readonly id: MemberId }
  | { readonly kind: "remove"; readonly id: MemberId }
  /** `by`, a new member or a learner, replaces the voter `id`. Finished when "leave-joint" is applied. */
  | { readonly kind: "replace"; readonly id: MemberId; readonly by: ClusterMember }
  | { readonly kind: "update"; readonly id: MemberId; readonly peerUrls: readonly string[] }
  /**
   * Sets the attributes that a member publishes about itself. Its `--standby` flag applies only if it is a
   * learner for which auto-healing has no plan yet (no `standing`).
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
      /** If set, the new cluster must skip ahead to a new revision (the entry "jump") before it serves. */
      readonly jumps?: true;
    }
  /**
   * The revision jump, which the leader adds if one is pending. The cluster continues at `revision`, and
   * everything before it is compacted. Without a pending jump the entry has no effect.
   */
  | { readonly kind: "jump"; readonly revision: number }
  /**
   * A recovery: the cluster continues as `clusterId` at `revision`, with `member` as its only voter at first.
   * Like "refound" (`--force-new-cluster`), this change is written directly into that member's log, and never
   * proposed. The members at `sites` become voters as they rejoin. If `sites` is empty, the former voters
   * become voters again.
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
   * Sets the address of the witness store, and makes `object` the key of the voters' witness object. No other
   * change sets such a key, so a new voter set starts without a witness object. Finished when "leave-joint"
   * is applied.
   */
  | { readonly kind: "witness"; readonly address: string; readonly object?: string }
  /** Added by the leader, if every member can apply the version. */
  | { readonly kind: "raise-version"; readonly version: number }
  /** Added by the leader to end a joint configuration. */
  | { readonly kind: "leave-joint" };

/** The membership changes of automatic healing. `at` is the time of the {@link Departure}. */
export type HealingChange =
  /**
   * Adds `member` as a learner. `former` is the member that it replaces, which has lost its data. If `former`
   * is a learner, it is removed at once. If it is a voter, it stays until the replacement is complete.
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
 * Whether a member's `--standby` flag takes effect. The flag is ignored for a voter, and for a learner that
 * auto-healing already plans to use.
 */
export function becomesStandby(
  membership: Membership,
  member: ClusterMember,
  hasStandbyFlag: boolean | undefined,
): boolean {
  return hasStandbyFlag === true && isLearner(membership, member.id) && member.standing === undefined;
}

/**
 * Returns the members that become voters when the cluster switches over to `site`. Spares and plain learners
 * are not included.
 */
export function votersAt(membership: Membership, site: string): ClusterMember[] {
  return membership.members.filter((member) => member.site === site && votesWithItsSite(membership, member));
}

/**
 * Whether a member is meant to vote while its site is the active one: it is a voter, a standby or a joining
 * learner.
 */
export function votesWithItsSite(membership: Membership, member: ClusterMember): boolean {
  return !isLearner(membership, member.id) || isStandby(member) || member.standing === "joining";
}

export function standbysOf({ members }: Membership): ClusterMember[] {
  return members.filter(isStandby);
}

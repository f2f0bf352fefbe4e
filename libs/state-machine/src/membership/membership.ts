import { isStandby, type MemberRole, type StandbyFlag, type Standing } from "@quorate/quorum";
import type { Configuration, MemberId } from "@quorate/raft";
import { CLUSTER_VERSION_FIRST, type OldFailover } from "../migrations/old-rules";

/** The attributes of a member. `configuration` says whether it votes. */
export interface ClusterMember {
  /** Random. Never used again after a removal. */
  readonly id: MemberId;
  /** Empty until the member publishes it. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /** The highest cluster version that the member can apply, if published. */
  readonly clusterVersionMax?: number;
  /** From `--site`, if published. */
  readonly site?: string;
  /** Only for a learner, and for a voter that a switch is making one. A plain learner that a person added has none, and is left alone. */
  readonly standing?: Standing;
  /** The voter whose place a joining learner takes. That one stays a voter until then. A spare with it waits for that place alone. */
  readonly replaces?: MemberId;
}

/** A member that healing has given up. */
export interface Departure {
  readonly id: MemberId;
  readonly name: string;
  /** "lost": it came back without its data. "silent": a spare took its place. "left": it asked to leave. */
  readonly why: "lost" | "silent" | "left";
  /** By the leader's clock, in milliseconds since 1970. */
  readonly at: number;
}

/**
 * The replicated membership. Only `configuration` says who votes and who is a learner. While it is joint, members of its outgoing
 * half are still members.
 */
export interface Membership {
  /** False until the founding members are applied from the log. */
  readonly founded: boolean;
  readonly clusterId: bigint;
  /** Decides by which rules entries are applied. It never falls. See `cluster-version.ts`. */
  readonly clusterVersion: number;
  /** Ascending by id. */
  readonly members: readonly ClusterMember[];
  /** Ascending. Kept for ever, because a removed member must never come back under its id. */
  readonly removed: readonly MemberId[];
  readonly configuration: Configuration;
  /** Ids of the newest changes, oldest first. A repeated change has no effect. */
  readonly changes: readonly bigint[];
  /** The newest ones, oldest first. They limit how often a member is replaced, and say who may come back. */
  readonly departures?: readonly Departure[];
  /** Missing until a witness is set, and after a restore. */
  readonly witness?: WitnessSetting;
  /** Set from a recovery until a client's first write. Until then the recovery can be cancelled without a loss. */
  readonly isUnused?: true | undefined;
  /** The source of a failover, if it is at a site that shall not vote. It becomes a standby once the others vote. */
  readonly interimVoter?: MemberId | undefined;
  /**
   * Set from a restore or `--force-new-cluster` until the entry "jump". The jump must land above this revision, and above the store's.
   * Members that were restored minutes apart may have seen different backups. So they may differ in the number, and only the leader's counts.
   */
  readonly jumpAbove?: number | undefined;
}

/** A member publishes its version at its first start, and its client URLs if it has any. */
export function hasRun({ clientUrls, clusterVersionMax }: ClusterMember): boolean {
  return clientUrls.length > 0 || clusterVersionMax !== undefined;
}

/** Whether clients may know the next revisions from writes that were given up. Such a state must not be served. */
export function owesJump({ jumpAbove }: Membership): boolean {
  return jumpAbove !== undefined;
}

/** What the membership holds about the witness, beside the objects in its configuration. */
export interface WitnessSetting {
  /**
   * The store for new objects. Empty: an operator has removed the witness, and `--witness` doesn't bring it back. `undefined`: the cluster
   * was forced or has failed over, and `--witness` decides anew.
   */
  readonly address?: string | undefined;
  /** The newest objects that the voters have given up, oldest first. Any leader may be the one that can delete them. */
  readonly formerObjects: readonly string[];
}

/** The membership of a store before the founding. */
export const UNFOUNDED: Membership = {
  founded: false,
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
  /** The founding members, all of them voters. Has no effect if the cluster is already founded. */
  | { readonly kind: "found"; readonly clusterId: bigint; readonly members: readonly ClusterMember[] }
  | {
      readonly kind: "add";
      readonly member: ClusterMember;
      readonly role: MemberRole;
      /**
       * The request is refused if there are already this many learners. It is the proposer's option, so that all members decide
       * alike.
       */
      readonly learnersMax: number;
    }
  | { readonly kind: "promote"; readonly id: MemberId }
  | { readonly kind: "remove"; readonly id: MemberId }
  /** `by`, a new member or a learner, replaces the voter `id`. Finished when "leave-joint" is applied. */
  | { readonly kind: "replace"; readonly id: MemberId; readonly by: ClusterMember }
  | { readonly kind: "update"; readonly id: MemberId; readonly peerUrls: readonly string[] }
  /** Attributes that a member publishes. Its `--standby` counts only for a learner without a standing. */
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
   * A majority is lost for ever, so the cluster starts again as cluster `clusterId` with this one member. It is never proposed:
   * `--force-new-cluster` writes it into the log of the survivor, where it counts as committed.
   */
  | {
      readonly kind: "refound";
      readonly clusterId: bigint;
      readonly member: ClusterMember;
      /** The new cluster owes a jump of its revision. */
      readonly jumps?: true;
    }
  /** Added by the leader of a cluster that owes a jump. It goes on at `revision`, and all before it is compacted. Otherwise it has no effect. */
  | { readonly kind: "jump"; readonly revision: number }
  /**
   * The cluster goes on as `clusterId` at `revision`, with `member` as its only voter at first. Like "refound", it is written into that
   * member's log, and never proposed. The members at `sites` get their votes as they follow. Without sites, the former voters do.
   */
  | {
      readonly kind: "recover";
      readonly clusterId: bigint;
      readonly member: ClusterMember;
      readonly revision: number;
      readonly sites: readonly string[];
    }
  | HealingChange
  /** These members become the only voters, and the other voters become standbys. Finished when "leave-joint" is applied. */
  | { readonly kind: "switch"; readonly voters: readonly MemberId[] }
  | OldFailover
  /**
   * Sets the store of the witness, and gives the voters `object` in place of the one that they have. No other change brings an object, so
   * new voters begin without one. Finished when "leave-joint" is applied.
   */
  | { readonly kind: "witness"; readonly address: string; readonly object?: string }
  /** Added by the leader, if every member can apply the version. */
  | { readonly kind: "raise-version"; readonly version: number }
  /** Added by the leader to end a joint configuration. */
  | { readonly kind: "leave-joint" };

/** Steps of healing. `at` is that of {@link Departure}. */
export type HealingChange =
  /** Adds a learner. `former` has lost its data: a learner is removed at once, and a voter stays until it is replaced. */
  | {
      readonly kind: "admit";
      readonly member: ClusterMember;
      readonly former?: MemberId;
      readonly at: number;
    }
  /** The spare `by` replaces the silent voter `id`. Finished when "leave-joint" is applied. */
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
  /** Another change is unfinished, or the cluster isn't founded. A leader refuses such proposals. */
  | { readonly code: "membership-unsettled" };

export function isLearner(membership: Membership, id: MemberId): boolean {
  return membership.configuration.learners.includes(id);
}

/** Whether a member's `--standby` takes effect. It doesn't for a voter, nor for a learner that healing has other plans for. */
export function becomesStandby(
  membership: Membership,
  member: ClusterMember,
  hasFlag: boolean | undefined,
): boolean {
  return hasFlag === true && isLearner(membership, member.id) && member.standing === undefined;
}

/** Returns the members that vote once their site has all the votes. Spares and plain learners stay what they are. */
export function votersAt(membership: Membership, site: string): ClusterMember[] {
  return membership.members.filter((member) => member.site === site && votesWithItsSite(membership, member));
}

export function votesWithItsSite(membership: Membership, member: ClusterMember): boolean {
  return !isLearner(membership, member.id) || isStandby(member) || member.standing === "joining";
}

export function standbysOf({ members }: Membership): ClusterMember[] {
  return members.filter(isStandby);
}

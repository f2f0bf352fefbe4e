import type { MemberRole } from "@quorate/quorum";
import type { Ancestor, ClusterIdentity, Copy, Lineage, LogEnd } from "./lineage";
import type { AskedFounder } from "./decide-founding";
import type { Agreement, Identity, MemberRecord, Vacated, Voter } from "./record";
import type { OtherCluster } from "./advice/remedy";

/** Everything on which the next step of a starting member depends. */
export interface Facts {
  readonly flags: Flags;
  readonly folder: Folder;
  /** The answers to the questions of this round. A missing answer has not been asked for. */
  readonly heard: Partial<Answers>;
  /** The names of all members that this process has heard with their data, in any round. */
  readonly met: readonly string[];
  /** The brokers that this process is connected to. */
  readonly network: Network | undefined;
  /** How the last attempt at a takeover has ended in this process. */
  readonly takeover: TakeoverOutcome | undefined;
  /** Milliseconds since this process began to decide. */
  readonly elapsedMs: number;
  readonly drawn: Drawn;
}

/**
 * What a process wants to be if the cluster has no member of its name. Otherwise it inherits the place of that member.
 * - "return": nothing. It only takes its former place.
 * - "voter": a voter in place of a dead one, or else one more. It is a learner until it has caught up and been stable.
 * - "spare": a learner that takes the place of a silent voter.
 * - "standby": a learner that waits for a switch or a failover.
 */
export type RequestedRole = "return" | "voter" | "spare" | "standby";

/** The options of `quorate member` or of a raft-node, in the same terms. */
export interface Flags {
  readonly name: string;
  /** A raft-node needs none. */
  readonly peerUrls: readonly string[];
  /** The name of the cluster, if it is a new one. */
  readonly cluster: string;
  /** The same name, if the operator has given it. */
  readonly givenCluster: string | undefined;
  /** True: a raft-node that runs by itself. Its brokers don't let it ask for a list of members that a majority confirms. */
  readonly isApart: boolean;
  /** `--member-id` and `--cluster-id`, which only a raft-node takes. Without them it finds its ids out, as a member does. */
  readonly givenIds: Pick<Identity, "memberId" | "clusterId"> | undefined;
  /** What an empty directory means: a founder, a member that a person has added, or lost data. */
  readonly whenEmpty: "found" | "added" | "lost";
  /** All founders, with this member. */
  readonly founders: readonly { readonly id: bigint; readonly name: string }[];
  /** The ids of the founders in `--initial-cluster-without`. */
  readonly without: readonly bigint[];
  /** The peer URLs of other members that the flags name. */
  readonly givenPeers: readonly string[];
  /** A new cluster begins with the data of a backup. */
  readonly hasInitialBackup?: boolean;
  readonly mustJoin: boolean;
  readonly requestedRole: RequestedRole;
  readonly autoHeal: boolean;
  readonly forceNewCluster: boolean;
  /** False: the brokers run by themselves, so they neither greet nor keep clusters apart. */
  readonly hasOwnBroker: boolean;
  /** How long the only founder waits for a call of members that joined later, in milliseconds. */
  readonly loneWaitMs: number;
  /** How long `--join` waits for the first answer, in milliseconds. */
  readonly joinWaitMs: number;
  /** Returns the id of the cluster that these founders begin. */
  readonly clusterIdOf: (directories: Agreement["directories"]) => bigint;
  /** Returns the name by which the brokers of a cluster know each other. */
  readonly brokersOf: (cluster: string, clusterId: bigint) => string;
}

/**
 * Work that a start must finish before it may look at the data.
 * - "settling": an operator may have replaced `member/`.
 * - "initial-backup": the founders have agreed on a new cluster, and this one has not restored its first data yet.
 * - "succession": the data become those of the cluster after a recovery.
 * - "recovery": `quorate recover` has restored a backup beside the data, which it replaces.
 */
export type UnfinishedWork = "recovery" | "settling" | "set-aside" | "initial-backup" | "succession";

/** What is on the disk. */
export interface Folder {
  /** The raft-node's directory, for texts. */
  readonly path: string;
  readonly unfinished?: UnfinishedWork | undefined;
  /** "unused-log": a first start has ended before the member could vote. */
  readonly contents:
    "empty" | "unused-log" | "member" | "log-lost" | "other-files" | "half-restored" | "half-taken-over";
  readonly record: MemberRecord;
  /** The ids in the anchor of a raft-node that runs by itself. */
  readonly anchor?: Pick<Identity, "memberId" | "clusterId"> | undefined;
  /** Whether data were set aside here. Such a directory must never found a cluster. */
  readonly hasSetAside?: boolean | undefined;
  readonly fence?: Fence | undefined;
  /** The member whose data etcd has left here, until Quorate has data of its own. */
  readonly etcd?: Pick<Identity, "memberId" | "clusterId" | "cluster" | "peers"> | undefined;
}

/** The mark of damaged data. */
export interface Fence {
  readonly part: "state" | "log";
  readonly why: string;
  readonly isOnlyCopy: boolean;
  readonly memberId: bigint | undefined;
  /** Says what happened, and what a person can do. */
  readonly explanation: string;
}

/** The brokers through which a member talks to the others. */
export interface Network {
  readonly cluster: string;
  /** Brokers connect only if they have the same name here. */
  readonly brokerCluster: string;
  /** The clusters that this one has replaced. This member's broker names them to every peer, even to one that it refuses to connect to. */
  readonly ancestors: readonly Ancestor[];
  /** Peer URLs to call, in addition to those of the flags. */
  readonly peers: readonly string[];
  /** Peer URLs that must not be called, even if the flags name them. */
  readonly avoided?: readonly string[] | undefined;
  /**
   * Set if no address of `--join` answered, but a broker of this cluster called this process. That broker may only be looking for a former
   * member that had the same address.
   */
  readonly hasCalled?: boolean | undefined;
}

export type TakeoverOutcome =
  | { readonly kind: "done" }
  /**
   * The other members use the cluster name `cluster`, so this one must change to it. `gaveUpPreferredName`: this member's name comes first
   * in the alphabet, but the others did not change to it.
   */
  | { readonly kind: "renamed"; readonly cluster: string; readonly gaveUpPreferredName: boolean };

/** Random values. They are drawn anew after each change of the record. */
export interface Drawn {
  readonly directoryId: string;
  readonly memberId: bigint;
  /** Ids for a forced cluster: for one with a new name, and for one whose brokers must differ from those of its former members. */
  readonly clusterId: { readonly renamed: bigint; readonly separated: bigint };
}

/** A question that costs time, so it is asked only when the decision needs its answer. */
export type Question =
  | {
      readonly about: "greetings";
      readonly urls: readonly string[];
      readonly purpose: GreetingPurpose;
      /** A slow broker at one of these URLs must not pass for an absent one. */
      readonly waitsFor?: readonly string[];
    }
  | { readonly about: "callers" | "notices" | "members" | "voters" | "log" }
  /** `known`: members to ask in any case. */
  | { readonly about: "reports"; readonly known?: readonly bigint[] }
  | { readonly about: "founders"; readonly self: bigint }
  /** A trial changes nothing. It is granted if the member would be admitted now. */
  | { readonly about: "trial" | "verdict"; readonly leader: Notice; readonly application: Application }
  | {
      readonly about: "past";
      readonly self: bigint;
      readonly asked: readonly bigint[];
      readonly clusterIdentity: ClusterIdentity;
    }
  /** `fork`: the entry at which a successor has left this cluster. */
  | { readonly about: "copy"; readonly fromIndex: number | undefined; readonly fork?: LogEnd | undefined }
  | { readonly about: "room"; readonly part: Fence["part"] };

/**
 * "check" doesn't wait long. "find" waits for all addresses, and "join" for the first member. "start" is a check that also calls this
 * member's own addresses, at which this process doesn't listen yet.
 */
export type GreetingPurpose = "start" | "check" | "find" | "join";

export interface Answers {
  readonly greetings: readonly (Greeting | NoGreeting)[];
  /** The brokers that have called this process lately, and are not connected to it. */
  readonly callers: readonly BrokerName[];
  /** What members of other clusters have said in such calls. It comes with `callers`. */
  readonly claims: readonly Claim[];
  readonly founders: readonly AskedFounder[];
  /** From all members that run on the same brokers, of whatever cluster. */
  readonly notices: readonly Notice[];
  /** The members as a majority confirms them. */
  readonly members: MemberList | "unconfirmed";
  /** The members as each running member has applied them. */
  readonly reports: readonly MemberReport[];
  /**
   * Whether this member has run before. "has-founded": the log doesn't say so, but the founders have agreed on a directory of it.
   * "unknown": no asked member lists it, or they run earlier builds.
   */
  readonly past: "has-run" | "has-founded" | "never-ran" | "unknown";
  readonly trial: Verdict;
  readonly verdict: Verdict & { readonly askedId: bigint };
  readonly copy: MeasuredCopy | "unreadable";
  /** The owner and the end of this member's log, which costs much less than `copy`, and the time in milliseconds since 1970. */
  readonly log:
    | {
        readonly memberId: bigint;
        readonly cluster: string;
        readonly clusterId: bigint;
        readonly last: LogEnd;
        readonly readAt: number;
        /** An entry that isn't committed yet removes this member. */
        readonly isRemoved?: boolean;
      }
    | "unreadable";
  /** The voters as this member's own data list them. None if the data can't be read. */
  readonly voters: readonly Voter[];
  /** `hindrance` says why the damaged part must not be set aside and fetched again now. */
  readonly room: { readonly hindrance: string | undefined };
}

export type BrokerName = Pick<Network, "cluster" | "brokerCluster">;

/** What the broker at a peer URL says first. */
export interface Greeting extends BrokerName, Pick<Network, "ancestors"> {
  readonly url: string;
  /** The name of its member. */
  readonly name: string;
  /** The broker is that of this process, which has more addresses than it advertises. */
  readonly isSelf?: boolean | undefined;
}

export interface NoGreeting {
  readonly url: string;
  readonly problem: string;
  /** The problem doesn't go away by waiting. */
  readonly isFinal: boolean;
}

/** What a running member tells the others about its surroundings. Earlier builds tell nothing. */
export interface Surroundings {
  /** The addresses that it, or any other member, has left. */
  readonly vacated?: readonly Vacated[] | undefined;
  /** Another cluster with a leader that it meets itself. */
  readonly rival?: OtherCluster | undefined;
  readonly claim?: Claim | undefined;
  /** A recovery has made its cluster, and it knows of no client's write since. */
  readonly isUnused?: boolean | undefined;
}

/**
 * What a member tells the other cluster when a predecessor and its successor meet. See `meeting.ts`.
 * - "outlived": the predecessor has served on, has all that the successor began with, and has a leader.
 * - "leaderless": the same without a leader, so that nobody could go back to it.
 * - "used": the successor has taken writes. An unused one says it too, but only to its own members, once the other side doesn't serve.
 * - "held": the predecessor has writes of its own, and has stopped serving.
 */
export interface Claim {
  readonly kind: (typeof CLAIM_KINDS)[number];
  /** The ids of the sender's cluster and of the other one. */
  readonly from: bigint;
  readonly about: bigint;
  /** The successor's last order that a predecessor knows. */
  readonly orderedAt: number;
}

export const CLAIM_KINDS = ["outlived", "leaderless", "used", "held"] as const;

/** A running member's view of who leads. */
export interface Notice extends Surroundings {
  readonly sender: bigint;
  readonly name: string;
  readonly term: number;
  readonly leader: bigint | undefined;
  /** Those that it advertises. The list of members may have others. */
  readonly peerUrls?: readonly string[] | undefined;
  /** Missing from earlier builds. */
  readonly lineage?: Lineage | undefined;
}

export interface ListedMember {
  readonly id: bigint;
  readonly name?: string;
  readonly peerUrls: readonly string[];
  /** A member publishes them at its first start. So one that has them has run. */
  readonly clientUrls: readonly string[];
  readonly role: MemberRole;
}

export interface MemberList {
  readonly clusterId: bigint;
  readonly members: readonly ListedMember[];
}

export interface MemberReport extends MemberList {
  readonly memberId: bigint;
  readonly appliedIndex: number;
}

/** What a member without usable data asks the leader for. */
export interface Application {
  readonly id: bigint;
  readonly requestedRole: RequestedRole;
  /** The cluster to which it belongs, if it knows that. */
  readonly clusterId?: bigint | undefined;
  /** The id in the data that it still has. A member that a person has removed must not come back by itself. */
  readonly formerId?: bigint | undefined;
  /** The last entry that those data know to be committed. */
  readonly committed?: LogEnd | undefined;
}

/** The leader's answer. `why` is a text for people. */
export type Verdict =
  /** `lacksEntry`: the leader lacks the entry that the applicant knows to be committed. */
  | { readonly kind: "granted"; readonly clusterId: bigint; readonly lacksEntry?: boolean }
  | { readonly kind: "wait"; readonly why: string }
  /** The id was removed. An applicant must ask with a new one. */
  | { readonly kind: "expired"; readonly why: string }
  /** Only a person can change this. */
  | { readonly kind: "refused"; readonly why: string };

/** The member's own data, with every entry of its log applied. */
export interface MeasuredCopy extends Pick<Copy, "last"> {
  readonly committed: LogEnd;
  readonly revision: number;
  /** No entry from the question's `fromIndex` on has an earlier revision. */
  readonly fromRevision: number | undefined;
  /** The last time at which it saw an election or a write, in milliseconds since 1970. */
  readonly ledAt?: number | undefined;
  /** Whether the member is a learner, both at `committed` and at the end of its log. */
  readonly isLearner?: boolean | undefined;
  /** A recovery has made its cluster, and its log has no client's write since. */
  readonly isUnused?: boolean | undefined;
  /** That of the question. */
  readonly fork?: LogEnd | undefined;
  readonly lacksFork?: boolean | undefined;
  /** No client's write after `fork` is later than this time, in milliseconds since 1970. `undefined`: it has no such write. */
  readonly wroteAt?: number | undefined;
}

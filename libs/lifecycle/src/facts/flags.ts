import type { Agreement, Identity } from "../record";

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
  /** `--moved-from`: the peer URL that this member has left for good. */
  readonly movedFrom?: string | undefined;
  /** The name of the cluster, if it is a new one. */
  readonly cluster: string;
  /** The same name, if the operator has given it by `--initial-cluster-token` or `--cluster`. */
  readonly givenCluster: string | undefined;
  /** True: a raft-node that runs as a separate service. Its brokers don't let it ask for a list of members that a majority confirms. */
  readonly isSeparateNode: boolean;
  /** `--member-id` and `--cluster-id`, which only a separate raft-node takes. Without them it finds its ids out, as a member does. */
  readonly givenIds: Pick<Identity, "memberId" | "clusterId"> | undefined;
  /** What an empty directory means: an initial member, a member that a person has added, or lost data. */
  readonly whenEmpty: "found" | "added" | "lost";
  /** The members in `--initial-cluster`, with this one. */
  readonly founders: readonly { readonly id: bigint; readonly name: string }[];
  /** The ids of the initial members in `--initial-cluster-without`. */
  readonly without: readonly bigint[];
  /** The peer URLs of other members that the flags name. */
  readonly givenPeers: readonly string[];
  /** A new cluster begins with the data of a backup. */
  readonly hasInitialBackup?: boolean;
  /** `--backup-target`. Backups of this cluster there show that it has run. */
  readonly backupTarget?: string | undefined;
  /** `--ignore-backups-until`, in milliseconds since 1970. */
  readonly ignoreBackupsUntil?: number | undefined;
  /** `--join`. */
  readonly mustJoin: boolean;
  readonly requestedRole: RequestedRole;
  readonly autoHeal: boolean;
  readonly forceNewCluster: boolean;
  /** False: the members share brokers that run by themselves. In this library, only `observations/` and `brokers/` read it. */
  readonly hasOwnBroker: boolean;
  /** How long an empty initial member listens for a call of members that joined later, in milliseconds. */
  readonly callWaitMs: number;
  /** How long `--join` waits for the first response, in milliseconds. */
  readonly joinWaitMs: number;
  /** Returns the id of the cluster that these initial members begin. */
  readonly clusterIdOf: (directories: Agreement["directories"]) => bigint;
  /** Returns the name by which the brokers of a cluster know each other. */
  readonly brokersOf: (cluster: string, clusterId: bigint) => string;
}

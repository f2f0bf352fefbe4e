import type { BootstrapAgreement, Identity } from "../record";

/**
 * The role that a joining process asks for. It applies only if the cluster has no member of the process's
 * name. Otherwise the process replaces that member and inherits its role.
 * - "return": no new role. The process may only replace the member of its name.
 * - "voter": a voter that replaces a dead voter, or else an additional voter. It stays a learner until it has
 *   caught up and been stable.
 * - "spare": a learner that replaces a voter once that voter is unresponsive.
 * - "standby": a learner that waits for a site switch or a failover.
 */
export type RequestedRole = "return" | "voter" | "spare" | "standby";

/**
 * The command-line options that affect how a member starts and joins. `quorate member` and a separate
 * raft-node both convert their options to this form.
 */
export interface Flags {
  readonly name: string;
  /** The advertised peer URLs. A separate raft-node needs none. */
  readonly peerUrls: readonly string[];
  /** `--moved-from`: the peer URL that this member has left for good. */
  readonly movedFrom?: string | undefined;
  /** The name that the cluster gets if this member bootstraps it. */
  readonly cluster: string;
  /** The same name as `cluster`, if the operator has set it with `--initial-cluster-token` or `--cluster`. */
  readonly explicitCluster: string | undefined;
  /**
   * True for a raft-node that runs as a separate service, and not inside `quorate member`. Such a raft-node
   * lacks the NATS permission to request a quorum-confirmed member list.
   */
  readonly isSeparateNode: boolean;
  /**
   * `--member-id` and `--cluster-id`, which only a separate raft-node accepts. Without these flags, the
   * raft-node discovers its ids as `quorate member` does.
   */
  readonly explicitIds: Pick<Identity, "memberId" | "clusterId"> | undefined;
  /**
   * How to interpret an empty data directory.
   * - "found": this is an initial member, which founds (bootstraps) the cluster.
   * - "added": an operator has added this member to a running cluster.
   * - "lost": the member has lost its data.
   */
  readonly whenEmpty: "found" | "added" | "lost";
  /** The members in `--initial-cluster`, with this one. */
  readonly initialMembers: readonly { readonly id: bigint; readonly name: string }[];
  /**
   * The ids of the initial members in `--initial-cluster-without`. The cluster may be bootstrapped without
   * these members.
   */
  readonly without: readonly bigint[];
  /** The peer URLs of other members that the flags name. */
  readonly seedPeerUrls: readonly string[];
  /** Whether `--initial-backup` is set, so that a new cluster begins with the data of a backup. */
  readonly hasInitialBackup?: boolean;
  /**
   * The value of `--backup-target`. Backups of this cluster in that target prove that the cluster has run
   * before.
   */
  readonly backupTarget?: string | undefined;
  /** `--ignore-backups-until`, in milliseconds since 1970. */
  readonly ignoreBackupsUntil?: number | undefined;
  /** Whether `--join` is set. */
  readonly mustJoin: boolean;
  readonly requestedRole: RequestedRole;
  readonly autoHeal: boolean;
  readonly forceNewCluster: boolean;
  /**
   * Whether the member has an embedded broker. If not, the members share external brokers. In this library,
   * only the code in `observations/` and `brokers/` reads this field.
   */
  readonly hasOwnBroker: boolean;
  /**
   * How long an empty initial member waits before it bootstraps, in milliseconds. The wait gives running
   * members that are not in `--initial-cluster` time to dial this member, which shows that the cluster exists
   * already.
   */
  readonly incomingWaitMs: number;
  /** How long `--join` waits for the first response, in milliseconds. */
  readonly joinWaitMs: number;
  /** Derives the id of a new cluster from the data directory ids of its initial members. */
  readonly deriveClusterId: (directories: BootstrapAgreement["directories"]) => bigint;
  /** Returns the NATS cluster name of a cluster's brokers. Only brokers with the same name connect. */
  readonly brokerClusterName: (cluster: string, clusterId: bigint) => string;
}

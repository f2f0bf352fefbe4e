import type { BootstrapAgreement, Identity } from "../record";

/**
 * The role that a process asks for if the cluster has no member of its name. Otherwise it replaces that
 * member, in the same role.
 * - "return": no new role. It only replaces its former self.
 * - "voter": a voter in place of a dead one, or else one more. It is a learner until it has caught up and
 *   been stable.
 * - "spare": a learner that replaces an unresponsive voter.
 * - "standby": a learner that waits for a site switch or a failover.
 */
export type RequestedRole = "return" | "voter" | "spare" | "standby";

/**
 * The command-line options that the lifecycle depends on, in one form for `quorate member` and for a
 * raft-node.
 */
export interface Flags {
  readonly name: string;
  /** The advertised peer URLs. A separate raft-node needs none. */
  readonly peerUrls: readonly string[];
  /** `--moved-from`: the peer URL that this member has left for good. */
  readonly movedFrom?: string | undefined;
  /** The name of the cluster, if it is a new one. */
  readonly cluster: string;
  /** The same name as `cluster`, if the operator has set it with `--initial-cluster-token` or `--cluster`. */
  readonly explicitCluster: string | undefined;
  /**
   * True for a raft-node that runs as a separate service. Its brokers don't let it request a member list that
   * a majority confirms.
   */
  readonly isSeparateNode: boolean;
  /**
   * `--member-id` and `--cluster-id`, which only a separate raft-node takes. Without them it discovers its
   * ids, as a member does.
   */
  readonly explicitIds: Pick<Identity, "memberId" | "clusterId"> | undefined;
  /**
   * What an empty directory means: "found" for an initial member that bootstraps, "added" for a member that
   * an operator has added, or "lost" for lost data.
   */
  readonly whenEmpty: "found" | "added" | "lost";
  /** The members in `--initial-cluster`, with this one. */
  readonly initialMembers: readonly { readonly id: bigint; readonly name: string }[];
  /** The ids of the initial members in `--initial-cluster-without`. */
  readonly without: readonly bigint[];
  /** The peer URLs of other members that the flags name. */
  readonly seedPeerUrls: readonly string[];
  /** Whether `--initial-backup` is set, so that a new cluster begins with the data of a backup. */
  readonly hasInitialBackup?: boolean;
  /** `--backup-target`. Backups of this cluster there show that it has run. */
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
   * only `observations/` and `brokers/` read it.
   */
  readonly hasOwnBroker: boolean;
  /**
   * How long an empty initial member waits for incoming connections from members that joined later, in
   * milliseconds.
   */
  readonly incomingWaitMs: number;
  /** How long `--join` waits for the first response, in milliseconds. */
  readonly joinWaitMs: number;
  /** Returns the id of the cluster that these initial members begin. */
  readonly deriveClusterId: (directories: BootstrapAgreement["directories"]) => bigint;
  /** Returns the NATS cluster name of a cluster's brokers. Only brokers with the same name connect. */
  readonly brokerClusterName: (cluster: string, clusterId: bigint) => string;
}

/**
 * The messages that members and their brokers exchange.
 *
 * Members on connected brokers exchange *leader notices*. But the brokers of two clusters have different NATS
 * cluster names, and refuse to connect to each other. One cluster then learns only two things about the
 * other: its *server info* (the NATS `INFO` line at the start of a connection), and the NATS cluster name
 * with which it dials.
 */
import type { Ancestor, ClusterIdentity, Lineage } from "@quorate/lineage";
import type { BootstrapAgreement, VacatedAddress } from "../record";

export interface BrokerName {
  /** The name of the cluster. */
  readonly cluster: string;
  /**
   * The NATS cluster name. Only brokers with the same NATS cluster name connect. It equals `cluster`, with
   * the cluster id as a suffix if `--force-new-cluster` or a recovery created the cluster.
   */
  readonly brokerCluster: string;
}

/** What the broker at a peer URL says about its member in its NATS `INFO` line. */
export interface PeerServerInfo extends BrokerName {
  readonly url: string;
  /** The name of the member that runs this broker. */
  readonly name: string;
  /** The earlier clusters that this member's cluster has replaced in recoveries. */
  readonly ancestors: readonly Ancestor[];
  /**
   * Set if the probed broker is this process's own broker. That can happen because a broker is reachable at
   * more addresses than it advertises.
   */
  readonly isSelf?: boolean | undefined;
}

/** Why probing a peer URL did not return the server info (NATS `INFO`) of a member's broker. */
export interface ServerInfoFailure {
  readonly url: string;
  readonly problem: string;
  /** Whether the problem is permanent, so that waiting doesn't help. */
  readonly isPermanent: boolean;
}

/** A leader notice: a running member's announcement of its term and its leader. */
export interface PeerLeaderNotice extends PeerGossip {
  readonly sender: bigint;
  readonly name: string;
  readonly term: number;
  readonly leader: bigint | undefined;
  /** The peer URLs that the sender advertises. The member list may have others. */
  readonly peerUrls?: readonly string[] | undefined;
  readonly lineage?: Lineage | undefined;
}

/** What a running member tells its peers about other clusters. */
export interface PeerGossip {
  /** The former peer URLs that the sender, or any of its peers, has moved away from. */
  readonly vacated?: readonly VacatedAddress[] | undefined;
  /**
   * Another cluster of the same name that may have a leader. Only set if the sender has seen that cluster
   * itself, and not just heard of it from a peer.
   */
  readonly rival?: OtherCluster | undefined;
  /**
   * The sender's split-brain report: the state of its own cluster. Set if a recovery has left that cluster in
   * conflict with another one.
   */
  readonly sideReport?: SideReport | undefined;
  /**
   * Set if a recovery created the sender's cluster, and the sender knows of no client write since that
   * recovery.
   */
  readonly isUnused?: boolean | undefined;
}

/**
 * A member's report about its own cluster, addressed to the other side of a possible split brain. The two
 * sides are the *predecessor* (the cluster that a recovery has replaced) and the *successor* (the cluster
 * that the recovery has created). The report is sent when they find each other. See `split-brain/`.
 */
export interface SideReport {
  /**
   * The state of the sender's cluster.
   *
   * The predecessor (the replaced cluster), if it has taken writes since the recovery, sends one of these:
   * - "outlived": it has a leader, and all data that the successor began with. So the successor's members can
   *   return to it.
   * - "leaderless": it has those data but no leader, so nobody can return to it now.
   * - "fenced": it has stopped serving.
   *
   * The successor (the cluster that the recovery created) sends:
   * - "used": its members won't return to the predecessor.
   */
  readonly state: "outlived" | "leaderless" | "fenced" | "used";
  /** The id of the sender's cluster. */
  readonly from: bigint;
  /** The id of the other cluster, to which the report is addressed. */
  readonly about: bigint;
  /**
   * When the operator ordered the recovery that this report refers to. If the operator has confirmed that
   * recovery several times, this is the latest confirmation that the replaced cluster knows of.
   */
  readonly orderedAt: number;
}

/**
 * Maps each state of a {@link SideReport} (a split-brain report) to the name that is sent over the network.
 */
export const SIDE_STATE_NAMES: Readonly<Record<SideReport["state"], string>> = {
  outlived: "outlived",
  leaderless: "leaderless",
  fenced: "held",
  used: "used",
};

/**
 * Converts a wire name to the state of a {@link SideReport}.
 *
 * @returns `undefined` for a state that only a newer build knows.
 */
export function parseSideState(name: string | null | undefined): SideReport["state"] | undefined {
  return (Object.keys(SIDE_STATE_NAMES) as SideReport["state"][]).find(
    (state) => SIDE_STATE_NAMES[state] === name,
  );
}

/** Another cluster of the same name that a member has detected. */
export interface OtherCluster {
  /** The peer URL or the name of a member of the other cluster. */
  readonly url: string;
  /** Whether `quorate recover` has replaced this member's cluster with the other one. */
  readonly isSuccessor: boolean;
  /** Set if neither of the two clusters was recovered from the other. */
  readonly isUnrelated?: boolean | undefined;
  /**
   * Set if the other cluster is no reason for this member to report itself as not ready. For example, the
   * other cluster probably has no leader.
   */
  readonly mayBeIdle?: boolean | undefined;
  /**
   * Set if one of the two clusters runs on copied disks of the other, with the same ids. The value says
   * whether the other cluster is the original or the copy.
   */
  readonly twin?: "original" | "copy" | undefined;
  /**
   * Set if a recovery created one of the two clusters from the other, and the older cluster has taken writes
   * since.
   * - "held": there is a split brain, and this side has stopped serving.
   * - "serving": there is a split brain, and this side serves.
   * - "cancelling": the other cluster has taken no write, so its members return to this cluster by
   *   themselves.
   */
  readonly split?: "held" | "serving" | "cancelling" | undefined;
  /**
   * Set if members were restored to different points in time, so that each group has formed its own cluster.
   * Lists these groups, with this member's group first.
   */
  readonly restorePoints?: readonly RestoredSide[] | undefined;
}

/** A group of members that were restored to the same point. */
export interface RestoredSide {
  readonly members: readonly string[];
  /** The id of their cluster, in hexadecimal. */
  readonly clusterId: string;
  /** The revision to which they were restored. `undefined` if their cluster was not restored. */
  readonly revision: number | undefined;
}

/** How much of the cluster's data a member has. */
export interface CopyStatus extends ClusterIdentity {
  readonly revision: number;
  /** The last index of the member's log. */
  readonly lastIndex: number;
  readonly appliedIndex: number;
  /** Whether the member knows a leader, which means that the cluster serves. */
  readonly hasLeader: boolean;
}

/**
 * An initial member's response when another initial member asks whether it is still empty or has already
 * bootstrapped ("begun").
 */
export type InitialMemberResponse =
  | {
      readonly kind: "empty";
      /** The random id of the responder's data directory. */
      readonly directoryId: string;
      /** The ids of the initial members in the responder's `--initial-cluster-without`. */
      readonly without: readonly bigint[];
      readonly hasInitialBackup?: boolean | undefined;
      /**
       * Set if the responder has a `--backup-target`, and has not yet confirmed that the target holds no
       * backups of an earlier cluster.
       */
      readonly awaitsTarget?: boolean | undefined;
    }
  | {
      readonly kind: "begun";
      /**
       * What the initial members agreed on at bootstrap: the cluster id and the ids of their data
       * directories. `undefined` if the responder has not stored this agreement, because it was restored or
       * joined later.
       */
      readonly agreement: BootstrapAgreement | undefined;
      /** How much data the responder has. `undefined` while it is still starting. */
      readonly copy: CopyStatus | undefined;
    };

/** An initial member and its response, which is `undefined` if it has not responded. */
export interface QueriedInitialMember {
  readonly id: bigint;
  readonly name: string;
  readonly response: InitialMemberResponse | undefined;
}

/** A member that has data of the cluster. */
export interface MemberWithData {
  readonly name: string;
  /** How much data the member has, if that is known. */
  readonly copy: CopyStatus | undefined;
}

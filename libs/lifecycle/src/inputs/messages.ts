/**
 * The messages that members and their brokers exchange.
 *
 * Members on connected brokers exchange *leader notices*. But the brokers of two clusters have different
 * names, and refuse to connect. All that one then learns of the other is its *server info*, the NATS `INFO`
 * line at the start of a connection, and the name under which it dials.
 */
import type { Ancestor, ClusterIdentity, Lineage } from "@quorate/lineage";
import type { BootstrapAgreement, VacatedAddress } from "../record";

export interface BrokerName {
  /** The name of the cluster. */
  readonly cluster: string;
  /**
   * The NATS cluster name. Brokers connect only if it is equal. It is the name of the cluster, followed by
   * the cluster id if the cluster was forced or recovered.
   */
  readonly brokerCluster: string;
}

/** What the broker at a peer URL says about its member in its NATS `INFO` line. */
export interface PeerServerInfo extends BrokerName {
  readonly url: string;
  /** The name of the broker's member. */
  readonly name: string;
  /** The clusters that the member's cluster has replaced. */
  readonly ancestors: readonly Ancestor[];
  /** Set if the broker is this process's own, which is reachable at more addresses than it advertises. */
  readonly isSelf?: boolean | undefined;
}

/** Why a peer URL gave no server info of a member. */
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
  /** The addresses that the sender, or any of its peers, has moved away from. */
  readonly vacated?: readonly VacatedAddress[] | undefined;
  /**
   * A *rival* is another cluster of the same name that may have a leader. This is one that the sender has
   * seen itself.
   */
  readonly rival?: OtherCluster | undefined;
  readonly sideReport?: SideReport | undefined;
  /** Set if a recovery has made the sender's cluster, and the sender knows of no client write since. */
  readonly isUnused?: boolean | undefined;
}

/** What a member says about its own cluster when a predecessor and its successor meet. See `split-brain/`. */
export interface SideReport {
  /**
   * From the predecessor, which has taken writes since the recovery:
   * - "outlived": it has all that the successor began with, and has a leader. So the successor can go back to
   *   it.
   * - "leaderless": the same without a leader, so nobody could go back to it.
   * - "fenced": it has stopped serving.
   *
   * From the successor:
   * - "used": it won't go back.
   */
  readonly state: "outlived" | "leaderless" | "fenced" | "used";
  /** The ids of the sender's cluster and of the other one. */
  readonly from: bigint;
  readonly about: bigint;
  /** The time of the successor's last recovery intent that the predecessor knows of. */
  readonly orderedAt: number;
}

/** The wire names of the states of a {@link SideReport}. */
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
  /** The peer URL or the name of one of its members. */
  readonly url: string;
  /** Whether `quorate recover` has replaced this member's cluster with the other one. */
  readonly isSuccessor: boolean;
  /** Set if neither cluster was made from the other. */
  readonly isUnrelated?: boolean | undefined;
  /** Set if this member stays ready, as when the other cluster may have no leader. */
  readonly mayBeIdle?: boolean | undefined;
  /**
   * Set if the data of one cluster are a copy of the other's, and have kept its ids. It says which of the two
   * the other cluster is.
   */
  readonly twin?: "original" | "copy" | undefined;
  /**
   * Set if a recovery has made one cluster from the other, and the older one has taken writes since. In a
   * split brain it says what this side does: "held" (it is fenced) or "serving". "cancelling" means that the
   * other cluster has taken no write, and returns to this one by itself.
   */
  readonly split?: "held" | "serving" | "cancelling" | undefined;
  /** Set if members were restored to different points: all clusters that they have begun, this one first. */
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

/** The response in which an initial member tells another one whether it is empty or has begun. */
export type InitialMemberResponse =
  | {
      readonly kind: "empty";
      readonly directoryId: string;
      /** The ids of the initial members in the responder's `--initial-cluster-without`. */
      readonly without: readonly bigint[];
      readonly hasInitialBackup?: boolean | undefined;
      /** Set if the responder has a backup target, and has not yet found it free of backups. */
      readonly awaitsTarget?: boolean | undefined;
    }
  | {
      readonly kind: "begun";
      /**
       * The bootstrap agreement. `undefined` if the responder's record has none, as after a restore, or if it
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
  readonly copy: CopyStatus | undefined;
}

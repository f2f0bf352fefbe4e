/**
 * What members and their brokers tell each other.
 *
 * Members on connected brokers exchange *leader notices*. But the brokers of two clusters have different names, and refuse to connect. All
 * that one learns of the other then is its *greeting*, the first line on a new connection, and the name under which it calls.
 */
import type { Ancestor, ClusterIdentity, Lineage } from "@quorate/lineage";
import type { Agreement, Vacated } from "../record";

export interface BrokerName {
  /** The name of the cluster. */
  readonly cluster: string;
  /** Brokers connect only if this is equal. It is the name of the cluster, with the cluster id if that was forced or recovered. */
  readonly brokerCluster: string;
}

export interface Greeting extends BrokerName {
  readonly url: string;
  /** The name of the broker's member. */
  readonly name: string;
  /** The clusters that the member's cluster has replaced. */
  readonly ancestors: readonly Ancestor[];
  /** The broker is that of this process, which has more addresses than it advertises. */
  readonly isSelf?: boolean | undefined;
}

export interface NoGreeting {
  readonly url: string;
  readonly problem: string;
  /** The problem doesn't go away by waiting. */
  readonly isFinal: boolean;
}

/** A running member's view of who leads. */
export interface Notice extends Surroundings {
  readonly sender: bigint;
  readonly name: string;
  readonly term: number;
  readonly leader: bigint | undefined;
  /** Those that the sender advertises. The list of members may have others. */
  readonly peerUrls?: readonly string[] | undefined;
  readonly lineage?: Lineage | undefined;
}

/** What a running member tells its peers about other clusters. */
export interface Surroundings {
  /** The addresses that it, or any peer, has moved away from. */
  readonly vacated?: readonly Vacated[] | undefined;
  /** A *rival* is another cluster of the same name that may have a leader. The sender meets this one itself. */
  readonly rival?: OtherCluster | undefined;
  readonly sideReport?: SideReport | undefined;
  /** A recovery has made its cluster, and it knows of no client's write since. */
  readonly isUnused?: boolean | undefined;
}

/** What a member says about its own cluster when a predecessor and its successor meet. See `split-brain/`. */
export interface SideReport {
  /**
   * From the predecessor, which has taken writes since the recovery:
   * - "outlived": it has all that the successor began with, and has a leader. So the successor can go back to it.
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
  /** The time of the successor's last order that the predecessor knows. */
  readonly orderedAt: number;
}

/** The states of a {@link SideReport} as they are sent. */
export const SIDE_STATE_NAMES: Readonly<Record<SideReport["state"], string>> = {
  outlived: "outlived",
  leaderless: "leaderless",
  fenced: "held",
  used: "used",
};

/** @returns `undefined` for a state of a newer build. */
export function parseSideState(name: string | null | undefined): SideReport["state"] | undefined {
  return (Object.keys(SIDE_STATE_NAMES) as SideReport["state"][]).find(
    (state) => SIDE_STATE_NAMES[state] === name,
  );
}

/** Another cluster of the same name that a member has met. */
export interface OtherCluster {
  /** The peer URL or the name of one of its members. */
  readonly url: string;
  /** `quorate recover` has replaced this member's cluster by the other one. */
  readonly isSuccessor: boolean;
  /** Set if neither cluster was made from the other. */
  readonly isUnrelated?: boolean | undefined;
  /** Set if this member stays ready, as when the other cluster may have no leader. */
  readonly mayBeIdle?: boolean | undefined;
  /** Set if the data of one cluster are a copy of the other's, and have kept its ids. It says which of the two the other cluster is. */
  readonly twin?: "original" | "copy" | undefined;
  /**
   * Set if a recovery has made one cluster from the other, and the older one has taken writes since. In a split brain it says what this side
   * does. "cancelling": the other cluster is unused, and goes back by itself.
   */
  readonly split?: "held" | "serving" | "cancelling" | undefined;
  /** Set if members were restored to different points: all clusters that they have begun, this one first. */
  readonly restorePoints?: readonly RestoredSide[] | undefined;
}

/** The members that have begun with the same data. */
export interface RestoredSide {
  readonly members: readonly string[];
  /** In hexadecimal. */
  readonly clusterId: string;
  /** `undefined`: their cluster was not restored. */
  readonly revision: number | undefined;
}

/** How much of the cluster's data a member has. */
export interface CopyStatus extends ClusterIdentity {
  readonly revision: number;
  /** The last index of its log. */
  readonly lastIndex: number;
  readonly appliedIndex: number;
  /** Whether it knows a leader, which means that the cluster serves. */
  readonly hasLeader: boolean;
}

/** The response of an initial member to another one. */
export type FounderAnswer =
  | {
      readonly kind: "empty";
      readonly directoryId: string;
      /** The initial members in its `--initial-cluster-without`. */
      readonly without: readonly bigint[];
      readonly hasInitialBackup?: boolean | undefined;
      /** It has a backup target, and has not found it free of backups yet. */
      readonly awaitsTarget?: boolean | undefined;
    }
  | {
      readonly kind: "begun";
      /** `undefined`: the member has none in its record, as after a restore, or if it joined later. */
      readonly agreement: Agreement | undefined;
      /** `undefined`: the member is still starting. */
      readonly copy: CopyStatus | undefined;
    };

/** An initial member and its response. `undefined`: it has not answered. */
export interface AskedFounder {
  readonly id: bigint;
  readonly name: string;
  readonly answer: FounderAnswer | undefined;
}

/** A member that has data of the cluster. */
export interface FoundCopy {
  readonly name: string;
  readonly copy: CopyStatus | undefined;
}

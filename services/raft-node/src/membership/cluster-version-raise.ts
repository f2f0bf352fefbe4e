import { type ActorRef, minOf } from "@quorate/base";
import { membersOf } from "@quorate/quorum";
import type { MemberId, PeerStatus, RaftStatus } from "@quorate/raft";
import { CLUSTER_VERSION_USUAL, SINCE, type Membership } from "@quorate/state-machine";
import type { RaftMessage } from "../messages/raft-messages";

/** The part of the Raft status that is needed here. */
interface LeaderStatus extends Pick<RaftStatus, "role" | "established"> {
  readonly peers: readonly Pick<PeerStatus, "member" | "active">[];
}

/**
 * Raises the cluster version, on the leader, once every voter and learner can apply a higher one.
 *
 * Only the versions of running members that answer count. A published version may be out of date, because the member
 * may have restarted with an older build. So each member can go back to the old build until all of them run the new one
 * and answer.
 *
 * A member that was added but has never started doesn't count. It has nothing to go back to, and might as well have
 * been added after the raise. Otherwise a new cluster that gets such a member at once would stay at its first version.
 */
export class ClusterVersionRaise {
  #membership: Membership;

  constructor(
    private readonly options: {
      readonly memberId: MemberId;
      readonly clusterVersionMax: number;
      /** The founders that have agreed to begin the cluster, if this member is one of them. */
      readonly founders?: readonly bigint[] | undefined;
    },
    private readonly dependencies: {
      readonly raft: ActorRef<RaftMessage>;
      readonly status: () => LeaderStatus;
      /** Returns the version that the newest start of a member can apply. `undefined` if no message of it has come yet. */
      readonly heard: (member: MemberId) => number | undefined;
      /** Returns the version that the cluster's features need. Default: the usual one. */
      readonly needed?: () => number;
      /** As of the applied state. */
      readonly membership: Membership;
    },
  ) {
    this.#membership = dependencies.membership;
  }

  applied(membership: Membership): void {
    this.#membership = membership;
  }

  /** Raft refuses the proposal during another change. The next tick repeats it. */
  tick(): void {
    const { raft, status } = this.dependencies;
    const { founded, clusterVersion, configuration } = this.#membership;
    const wanted = Math.min(
      this.options.clusterVersionMax,
      this.dependencies.needed?.() ?? CLUSTER_VERSION_USUAL,
    );
    if (!founded || clusterVersion >= wanted) return;
    const { role, established, peers } = status();
    if (role !== "leader" || !established) return;
    const answering = new Set(peers.filter(({ active }) => active).map(({ member }) => member));
    const versions = membersOf(configuration).map((member) => this.#versionOf(member, answering));
    const version = minOf([wanted, ...versions]);
    if (version > clusterVersion) raft.tell({ kind: "raise-cluster-version", version });
  }

  #versionOf(member: MemberId, answering: ReadonlySet<MemberId>): number {
    const { memberId, clusterVersionMax, founders = [] } = this.options;
    if (member === memberId) return clusterVersionMax;
    if (answering.has(member)) return this.dependencies.heard(member) ?? 0;
    const isUnstarted = this.#membership.members.some(({ id, name }) => id === member && name === "");
    if (isUnstarted) return clusterVersionMax;
    // A founder that was left out must not hold back this version: for a raft-node without client URLs, only its published version
    // tells a lost disk from a first start.
    return founders.length > 0 && !founders.includes(member) ? SINCE.publishedVersions : 0;
  }
}

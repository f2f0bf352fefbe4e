import { type ActorRef, minOf } from "@quorate/base";
import { membersOf } from "@quorate/quorum";
import type { MemberId, PeerStatus, RaftStatus } from "@quorate/raft";
import { isOldVersion, type Membership } from "@quorate/state-machine";
import type { RaftMessage } from "../messages/raft-messages";

/** The fields of the Raft status that `ClusterVersionRaiser` needs. */
interface LeaderStatus extends Pick<RaftStatus, "role" | "established"> {
  readonly peers: readonly Pick<PeerStatus, "member" | "active">[];
}

/**
 * On the leader, raises the cluster version beyond the minimum version 12, once every voter and learner can
 * apply a higher version. `MembershipChanges` raises an older cluster to version 12, without waiting for any
 * member.
 *
 * Only the versions that responsive members report count. The version that a member has published in the log
 * may be out of date, because the member may have restarted with an older build.
 *
 * A member that was added but has never started doesn't count. Such a member might as well have been added
 * after the raise.
 */
export class ClusterVersionRaiser {
  #membership: Membership;

  constructor(
    private readonly options: {
      readonly memberId: MemberId;
      readonly clusterVersionMax: number;
    },
    private readonly dependencies: {
      readonly raft: ActorRef<RaftMessage>;
      readonly status: () => LeaderStatus;
      /**
       * Returns the highest cluster version that the newest incarnation of a member can apply. `undefined` if
       * no message from that member has arrived yet.
       */
      readonly reportedVersion: (member: MemberId) => number | undefined;
      /** The membership in the applied state at the start. */
      readonly membership: Membership;
    },
  ) {
    this.#membership = dependencies.membership;
  }

  applied(membership: Membership): void {
    this.#membership = membership;
  }

  /**
   * Proposes a higher cluster version if all members can apply it. Raft refuses the proposal during another
   * membership change, and the next tick then repeats the proposal.
   */
  tick(): void {
    const { raft, status } = this.dependencies;
    const { clusterVersion, configuration } = this.#membership;
    const ownVersionMax = this.options.clusterVersionMax;
    if (isOldVersion(clusterVersion) || clusterVersion >= ownVersionMax) return;
    const { role, established, peers } = status();
    if (role !== "leader" || !established) return;
    const activeMembers = new Set(peers.filter(({ active }) => active).map(({ member }) => member));
    const versions = membersOf(configuration).map((member) => this.#maxVersionOf(member, activeMembers));
    const version = minOf([ownVersionMax, ...versions]);
    if (version > clusterVersion) raft.tell({ kind: "raise-cluster-version", version });
  }

  #maxVersionOf(member: MemberId, activeMembers: ReadonlySet<MemberId>): number {
    const { memberId, clusterVersionMax } = this.options;
    if (member === memberId) return clusterVersionMax;
    if (activeMembers.has(member)) return this.dependencies.reportedVersion(member) ?? 0;
    const isUnstarted = this.#membership.members.some(({ id, name }) => id === member && name === "");
    return isUnstarted ? clusterVersionMax : 0;
  }
}

import { type ActorRef, minOf } from "@quorate/base";
import { membersOf } from "@quorate/quorum";
import type { MemberId, PeerStatus, RaftStatus } from "@quorate/raft";
import { isOldVersion, type Membership } from "@quorate/state-machine";
import type { RaftMessage } from "../messages/raft-messages";

/** The part of the Raft status that is needed here. */
interface LeaderStatus extends Pick<RaftStatus, "role" | "established"> {
  readonly peers: readonly Pick<PeerStatus, "member" | "active">[];
}

/**
 * Raises the cluster version above 12, on the leader, once every voter and learner can apply a higher one.
 * `MembershipChanges` makes the raise to 12, which waits for nobody.
 *
 * Only the versions of running members that answer count. A published version may be out of date, because the
 * member may have restarted with a build that applies fewer versions.
 *
 * A member that was added but has never started doesn't count. It might as well have been added after the
 * raise.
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
       * Returns the version that the newest start of a member can apply. `undefined` if no message of it has
       * come yet.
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
   * Proposes the raise if it is due. Raft refuses the proposal during another change, and the next tick then
   * repeats it.
   */
  tick(): void {
    const { raft, status } = this.dependencies;
    const { clusterVersion, configuration } = this.#membership;
    const ownVersionMax = this.options.clusterVersionMax;
    if (isOldVersion(clusterVersion) || clusterVersion >= ownVersionMax) return;
    const { role, established, peers } = status();
    if (role !== "leader" || !established) return;
    const activeMembers = new Set(peers.filter(({ active }) => active).map(({ member }) => member));
    const versions = membersOf(configuration).map((member) => this.#versionOf(member, activeMembers));
    const version = minOf([ownVersionMax, ...versions]);
    if (version > clusterVersion) raft.tell({ kind: "raise-cluster-version", version });
  }

  #versionOf(member: MemberId, activeMembers: ReadonlySet<MemberId>): number {
    const { memberId, clusterVersionMax } = this.options;
    if (member === memberId) return clusterVersionMax;
    if (activeMembers.has(member)) return this.dependencies.reportedVersion(member) ?? 0;
    const isUnstarted = this.#membership.members.some(({ id, name }) => id === member && name === "");
    return isUnstarted ? clusterVersionMax : 0;
  }
}

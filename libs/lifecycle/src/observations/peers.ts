import type { RecoveryId } from "@quorate/lineage";
import type { PeerLeaderNotice, OtherCluster, ReviewInput, RunningMember } from "../inputs";
import type { VacatedAddress } from "../record";
import { isFromLeader, isOfCluster } from "./leaders";

/**
 * What the other members of this member's cluster report. Some of them may reach a cluster that this member
 * can't.
 */
export interface PeerObservations {
  readonly hasLeader: boolean;
  /** Whether every peer reports that no client has written since the recovery that created this cluster. */
  readonly knowOfNoClientWrite: boolean;
  /**
   * Set if a peer has stopped serving (is fenced) because of a split brain. Identifies the recovery that
   * created the other side.
   */
  readonly fencedBy: RecoveryId | undefined;
  /**
   * The recoveries that the peers report as void. Each was meant to replace this cluster, but this cluster
   * has taken writes since the operator confirmed it.
   */
  readonly outlived: readonly RecoveryId[];
  /** The other clusters of the same name that peers have seen, and that may have a leader. */
  readonly rivals: readonly OtherCluster[];
  /** The current and former peer URLs that each peer announces. */
  readonly announcements: readonly AddressAnnouncement[];
}

/**
 * The peer URLs that a member announces, and the former peer URLs (`vacated`) that it or its peers have moved
 * away from.
 */
export interface AddressAnnouncement {
  readonly sender: bigint;
  readonly peerUrls?: readonly string[] | undefined;
  readonly vacated?: readonly VacatedAddress[] | undefined;
}

export function observePeers(reviewInput: ReviewInput): PeerObservations {
  const notices = peerNotices(reviewInput);
  const fencedPeerReport = notices.find(({ sideReport }) => sideReport?.state === "fenced")?.sideReport;
  return {
    hasLeader: notices.some(isFromLeader),
    knowOfNoClientWrite: notices.every(({ isUnused }) => isUnused === true),
    fencedBy: fencedPeerReport && {
      clusterId: fencedPeerReport.about,
      orderedAt: fencedPeerReport.orderedAt,
    },
    outlived: notices.flatMap(({ lineage }) => lineage?.outlived ?? []),
    rivals: notices.flatMap(({ rival }) => rival ?? []),
    announcements: notices,
  };
}

export function peerNotices({
  responses: { notices = [] },
  lineage,
  memberId,
}: ReviewInput): PeerLeaderNotice[] {
  return notices.filter((notice) => notice.sender !== memberId && isOfCluster(notice, lineage));
}

/** Returns the peer URLs that the other members of this cluster advertise in their notices. */
export function advertisedPeerUrls(reviewInput: ReviewInput): string[] {
  return peerNotices(reviewInput).flatMap(({ peerUrls = [] }) => peerUrls);
}

/**
 * Returns the peer URLs in the member list. A member that has just joined has no member list yet, and uses
 * the URLs in its stored member record instead.
 */
export function listedUrls({ record, members }: Pick<RunningMember, "record" | "members">): string[] {
  const urlsInMemberList = members.flatMap(({ peerUrls }) => peerUrls);
  return urlsInMemberList.length > 0
    ? urlsInMemberList
    : [...(record.identity?.peers ?? []), ...(record.addresses.rejoin ?? [])];
}

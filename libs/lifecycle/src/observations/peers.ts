import type { RecoveryId } from "@quorate/lineage";
import type { Notice, OtherCluster, RunningFacts, RunningMember } from "../facts";
import type { Vacated } from "../record";
import { isFromLeader, isOfCluster } from "./leaders";

/** What the other members of this member's cluster say. Some of them may reach a cluster that this one doesn't. */
export interface Peers {
  readonly includeLeader: boolean;
  /** None of them knows of a client's write since the recovery. */
  readonly areUnused: boolean;
  /** The recovery that has fenced one of them. */
  readonly fencedBy: RecoveryId | undefined;
  /** The recoveries that they have outlived. */
  readonly outlived: readonly RecoveryId[];
  readonly rivals: readonly OtherCluster[];
  readonly places: readonly Place[];
}

/** Where a member runs, and which moves it knows of. */
export interface Place {
  readonly sender: bigint;
  readonly peerUrls?: readonly string[] | undefined;
  readonly vacated?: readonly Vacated[] | undefined;
}

export function observePeers(facts: RunningFacts): Peers {
  const notices = peerNotices(facts);
  const fenced = notices.find(({ sideReport }) => sideReport?.state === "fenced")?.sideReport;
  return {
    includeLeader: notices.some(isFromLeader),
    areUnused: notices.every(({ isUnused }) => isUnused === true),
    fencedBy: fenced && { clusterId: fenced.about, orderedAt: fenced.orderedAt },
    outlived: notices.flatMap(({ lineage }) => lineage?.outlived ?? []),
    rivals: notices.flatMap(({ rival }) => rival ?? []),
    places: notices,
  };
}

export function peerNotices({ heard: { notices = [] }, lineage, memberId }: RunningFacts): Notice[] {
  return notices.filter((notice) => notice.sender !== memberId && isOfCluster(notice, lineage));
}

/** Returns the peer URLs that the other members of this cluster advertise in their notices. */
export function advertisedPeerUrls(facts: RunningFacts): string[] {
  return peerNotices(facts).flatMap(({ peerUrls = [] }) => peerUrls);
}

/** Returns the peer URLs in the list of members. A member that has just joined has no list yet, and goes by its record. */
export function listedUrls({ record, members }: Pick<RunningMember, "record" | "members">): string[] {
  const listed = members.flatMap(({ peerUrls }) => peerUrls);
  return listed.length > 0 ? listed : [...(record.identity?.peers ?? []), ...(record.addresses.rejoin ?? [])];
}

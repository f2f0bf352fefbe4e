/**
 * Detects members that were restored to different points in time.
 *
 * Each restore point forms a cluster of its own, so members from different points never mix their logs. But
 * one group may be a majority and serve, and to that group the other members look lost. The usual advice for
 * lost members is to empty their disks, which could destroy the state that the operator wanted.
 */
import { hexId } from "@quorate/base";
import { supersedes, type Lineage } from "@quorate/lineage";
import { RESTORED_TERM } from "../data-directory";
import type { PeerLeaderNotice, RestoredSide, ReviewInput, RunningMember } from "../inputs";
import { isOfCluster } from "./leaders";
import { peerNotices } from "./peers";

/** Whether a restore has made this member's cluster, and no leader has appended to its log yet. */
export function isFreshRestore({
  lineage,
  ownStatus,
}: Pick<RunningMember, "lineage" | "ownStatus">): boolean {
  return lineage.origin !== undefined && ownStatus.lastIndex <= (lineage.restoredIndex ?? -1);
}

/** Whether the sender of this leader notice belongs to a restored cluster that has not had a leader yet. */
function isFromFreshRestore({ lineage, term }: PeerLeaderNotice): boolean {
  return lineage?.origin !== undefined && term <= RESTORED_TERM;
}

/** Whether these members were restored to different points, and none of those clusters has had a leader. */
export function haveDifferentRestorePoints(notices: readonly PeerLeaderNotice[]): boolean {
  return (
    notices.every(isFromFreshRestore) && notices.some((notice) => !isOfCluster(notice, notices[0]!.lineage))
  );
}

/**
 * Returns the last leader notice of each member that was restored to a different point in time than this
 * member, and so belongs to a different cluster.
 */
export function findOtherRestores(reviewInput: ReviewInput): PeerLeaderNotice[] {
  const { lineage, members, responses } = reviewInput;
  const { notices = [] } = responses;
  const runningMemberNotices = notices.filter(
    (notice) =>
      !isOfCluster(notice, lineage) &&
      !supersedes(lineage, notice.lineage!) &&
      (isFromFreshRestore(notice) || isFreshRestore(reviewInput)),
  );
  // Stopping a member that was restored to another point doesn't resolve the conflict. The member is still
  // reported until it joins this cluster, or is removed.
  const stoppedMemberNotices = (reviewInput.otherRestores ?? []).filter(
    (notice) =>
      isFromFreshRestore(notice) &&
      members.some(({ id }) => id === notice.sender) &&
      !notices.some(({ sender }) => sender === notice.sender),
  );
  return [...runningMemberNotices, ...stoppedMemberNotices];
}

/**
 * Groups the members by their clusters, with this member's cluster first.
 *
 * @param otherRestores The result of {@link findOtherRestores}.
 */
export function groupByRestorePoint(
  reviewInput: ReviewInput,
  otherRestores: readonly PeerLeaderNotice[],
): RestoredSide[] {
  const { flags, lineage } = reviewInput;
  const ownClusterMembers = [flags, ...peerNotices(reviewInput)].map(({ name }) => ({ name, lineage }));
  const allMembers: { readonly name: string; readonly lineage?: Lineage | undefined }[] = [
    ...ownClusterMembers,
    ...otherRestores,
  ];
  const groups = Map.groupBy(allMembers, (member) => `${member.lineage!.clusterId} ${member.lineage!.mark}`);
  return [...groups.values()].map((group) => ({
    members: group.map(({ name }) => name).sort(),
    clusterId: hexId(group[0]!.lineage!.clusterId),
    revision: group[0]!.lineage!.origin?.revision,
  }));
}

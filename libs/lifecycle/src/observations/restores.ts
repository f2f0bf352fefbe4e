/**
 * Each restore point begins a cluster of its own, so members of different points never mix their logs. But a
 * majority of them serves, and to it the other members look lost. The usual advice, to empty those, could
 * destroy the state that the operator has wanted.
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
  ownStatus: own,
}: Pick<RunningMember, "lineage" | "ownStatus">): boolean {
  return lineage.origin !== undefined && own.lastIndex <= (lineage.restoredIndex ?? -1);
}

/** Like {@link isFreshRestore}, for another member. */
function isFromFreshRestore({ lineage, term }: PeerLeaderNotice): boolean {
  return lineage?.origin !== undefined && term <= RESTORED_TERM;
}

/** Whether these members were restored to different points, and none of those clusters has had a leader. */
export function haveDifferentRestorePoints(notices: readonly PeerLeaderNotice[]): boolean {
  return (
    notices.every(isFromFreshRestore) && notices.some((notice) => !isOfCluster(notice, notices[0]!.lineage))
  );
}

/** Returns the last notices of the members that a restore has put into another cluster than this one. */
export function findOtherRestores(input: ReviewInput): PeerLeaderNotice[] {
  const { lineage, members, responses } = input;
  const { notices = [] } = responses;
  const running = notices.filter(
    (notice) =>
      !isOfCluster(notice, lineage) &&
      !supersedes(lineage, notice.lineage!) &&
      (isFromFreshRestore(notice) || isFreshRestore(input)),
  );
  // Stopping such a member doesn't resolve the conflict. It counts until it joins this cluster, or is
  // removed.
  const stopped = (input.otherRestores ?? []).filter(
    (notice) =>
      isFromFreshRestore(notice) &&
      members.some(({ id }) => id === notice.sender) &&
      !notices.some(({ sender }) => sender === notice.sender),
  );
  return [...running, ...stopped];
}

/**
 * Groups the members by their clusters, with this member's cluster first.
 *
 * @param others The result of {@link findOtherRestores}.
 */
export function groupByRestorePoint(input: ReviewInput, others: readonly PeerLeaderNotice[]): RestoredSide[] {
  const { flags, lineage } = input;
  const own = [flags, ...peerNotices(input)].map(({ name }) => ({ name, lineage }));
  const all: { readonly name: string; readonly lineage?: Lineage | undefined }[] = [...own, ...others];
  const groups = Map.groupBy(all, (member) => `${member.lineage!.clusterId} ${member.lineage!.mark}`);
  return [...groups.values()].map((group) => ({
    members: group.map(({ name }) => name).sort(),
    clusterId: hexId(group[0]!.lineage!.clusterId),
    revision: group[0]!.lineage!.origin?.revision,
  }));
}

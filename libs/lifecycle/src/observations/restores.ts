/**
 * Each restore point begins a cluster of its own, so members of different points never mix their logs. But a majority of them serves, and
 * to it the other members look lost. The usual advice, to empty those, could destroy the state that the operator has wanted.
 */
import { hexId } from "@quorate/base";
import { supersedes, type Lineage } from "@quorate/lineage";
import { RESTORED_TERM } from "../data-directory";
import type { Notice, RestoredSide, RunningFacts, RunningMember } from "../facts";
import { isOfCluster } from "./leaders";
import { peerNotices } from "./peers";

/** Whether a restore has made this member's cluster, and no leader has added to its log yet. */
export function isUnledRestore({ lineage, own }: Pick<RunningMember, "lineage" | "own">): boolean {
  return lineage.origin !== undefined && own.lastIndex <= (lineage.restoredIndex ?? -1);
}

/** Like {@link isUnledRestore}, for another member. */
function isOfUnledRestore({ lineage, term }: Notice): boolean {
  return lineage?.origin !== undefined && term <= RESTORED_TERM;
}

/** Whether these members were restored to different points, and none of those clusters has had a leader. */
export function areRestoredApart(notices: readonly Notice[]): boolean {
  return notices.every(isOfUnledRestore) && notices.some((one) => !isOfCluster(one, notices[0]!.lineage));
}

/** Returns the last notices of the members that a restore has put into another cluster than this one. */
export function otherRestores(facts: RunningFacts): Notice[] {
  const { lineage, members, heard } = facts;
  const { notices = [] } = heard;
  const running = notices.filter(
    (one) =>
      !isOfCluster(one, lineage) &&
      !supersedes(lineage, one.lineage!) &&
      (isOfUnledRestore(one) || isUnledRestore(facts)),
  );
  // Stopping such a member settles nothing. It counts until it takes part here, or is removed.
  const stopped = (facts.otherRestores ?? []).filter(
    (one) =>
      isOfUnledRestore(one) &&
      members.some(({ id }) => id === one.sender) &&
      !notices.some(({ sender }) => sender === one.sender),
  );
  return [...running, ...stopped];
}

/** Groups the members by their clusters, this one's first. @param others From {@link otherRestores}. */
export function restoredSides(facts: RunningFacts, others: readonly Notice[]): RestoredSide[] {
  const { flags, lineage } = facts;
  const own = [flags, ...peerNotices(facts)].map(({ name }) => ({ name, lineage }));
  const all: { readonly name: string; readonly lineage?: Lineage | undefined }[] = [...own, ...others];
  const groups = Map.groupBy(all, (one) => `${one.lineage!.clusterId} ${one.lineage!.mark}`);
  return [...groups.values()].map((group) => ({
    members: group.map(({ name }) => name).sort(),
    clusterId: hexId(group[0]!.lineage!.clusterId),
    revision: group[0]!.lineage!.origin?.revision,
  }));
}

import type { Facts, FoundCopy } from "../facts";
import { wait, type Step } from "../step";
import { firstRun } from "./first-run";
import { askForMembers, findOwnId, hasOwnUrls, hasRun, healOrRefuse } from "./listed-member";
import { takeRestoredPlace } from "./restored-cluster";

/** The cluster has run without this initial member's directory. */
export interface ClusterHasRun {
  /** True: this initial member was part of it, and has lost its disk. False: that is unknown, and only the list of members tells. */
  readonly hasLostData: boolean;
  readonly copies: readonly FoundCopy[];
  /** A running member could not say whether this one has lost its disk, because another process has responded under its id. */
  readonly isResponseHidden?: boolean;
}

/** Decides for an empty initial member that finds its cluster running. */
export function joinAsLateFounder(facts: Facts, memberId: bigint, found: ClusterHasRun): Step {
  const { hasLostData, copies } = found;
  const step =
    (hasLostData ? undefined : takeRestoredPlace(facts, memberId)) ??
    (facts.flags.isSeparateNode ? joinAsNode : joinAsMember)(facts, memberId, found);
  return step ?? wait({ kind: "cluster-has-run", hasLostData, copies });
}

function joinAsMember(facts: Facts, memberId: bigint, { hasLostData, isResponseHidden }: ClusterHasRun): Step | undefined {
  // An initial member that has lost its data never votes, even if the majority needs it.
  const list = askForMembers(
    facts,
    (member) => !hasRun(member) && (member.id === memberId ? !hasLostData : hasOwnUrls(facts, member)),
  );
  if (list === undefined || "kind" in list) return list;
  const founder = list.members.find(({ id }) => id === memberId);
  // The initial member may have been removed and added again, which gave it a new id.
  const self = founder ?? list.members.find((member) => hasOwnUrls(facts, member));
  if (self === undefined || hasRun(self) || (founder !== undefined && hasLostData))
    return healOrRefuse(facts, self?.id);
  if (founder !== undefined && isResponseHidden === true) return undefined;
  // This initial member has never run, but it starts as a joining member. If two empty members started as initial members, they could elect one of
  // themselves, although the third initial member has restored data.
  return firstRun(facts, { memberId: self.id, clusterId: list.clusterId, origin: "joined" });
}

/** The brokers don't let a separate raft-node ask for a confirmed list of members. */
function joinAsNode(
  facts: Facts,
  memberId: bigint,
  { hasLostData, copies }: ClusterHasRun,
): Step | undefined {
  const { notices = [], founders = [] } = facts.heard;
  const hasLeader =
    notices.some(({ leader }) => leader !== undefined) || copies.some(({ copy }) => copy?.hasLeader);
  if (!hasLeader) return undefined;
  if (hasLostData || facts.flags.givenIds !== undefined) return healOrRefuse(facts, memberId);
  // No agreement names this initial member, so it may have been left out, or removed and added again. But an initial member that runs and was slow to
  // answer may know that this directory is the agreed one.
  const isAnswerLate = founders.some(
    ({ id, answer }) => answer === undefined && notices.some(({ sender }) => sender === id),
  );
  return isAnswerLate ? undefined : findOwnId(facts, memberId);
}

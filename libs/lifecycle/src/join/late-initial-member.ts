import type { StartInput, MemberWithData } from "../inputs";
import { wait, type Step } from "../step";
import { startFirstRun } from "./first-run";
import {
  queryMemberList,
  findOwnId,
  hasSamePeerUrlsAsFlags,
  hasEverStarted,
  healOrRefuse,
} from "./listed-member";
import { joinRestoredCluster } from "./restored-cluster";

/**
 * The evidence that the cluster has run before, and that this initial member's current data directory had no
 * part in it.
 */
export interface EarlierRun {
  /**
   * True if this initial member is known to have been part of the cluster, and so has lost its disk. If
   * false, it may still have been: the member list has to be checked.
   */
  readonly hasLostData: boolean;
  /** The members that have the cluster's data. */
  readonly copies: readonly MemberWithData[];
}

/**
 * Returns the next step of an initial member with an empty directory, when its cluster turns out to be
 * running already.
 */
export function joinAsLateInitialMember(
  startInput: StartInput,
  memberId: bigint,
  earlierRun: EarlierRun,
): Step {
  const { hasLostData, copies } = earlierRun;
  const step =
    (hasLostData ? undefined : joinRestoredCluster(startInput, memberId)) ??
    (startInput.flags.isSeparateNode ? joinAsRaftNode : joinAsMember)(startInput, memberId, earlierRun);
  return step ?? wait({ kind: "cluster-has-run", hasLostData, copies });
}

function joinAsMember(
  startInput: StartInput,
  memberId: bigint,
  { hasLostData }: EarlierRun,
): Step | undefined {
  // An initial member that has lost its data never votes, even if the majority needs it.
  const memberListOrStep = queryMemberList(
    startInput,
    (member) =>
      !hasEverStarted(member) &&
      (member.id === memberId ? !hasLostData : hasSamePeerUrlsAsFlags(startInput, member)),
  );
  if (memberListOrStep === undefined || "kind" in memberListOrStep) return memberListOrStep;
  const initialMember = memberListOrStep.members.find(({ id }) => id === memberId);
  // The initial member may have been removed and added again, which gave it a new id.
  const ownListEntry =
    initialMember ?? memberListOrStep.members.find((member) => hasSamePeerUrlsAsFlags(startInput, member));
  if (
    ownListEntry === undefined ||
    hasEverStarted(ownListEntry) ||
    (initialMember !== undefined && hasLostData)
  )
    return healOrRefuse(startInput, ownListEntry?.id);
  if (initialMember !== undefined && lacksResponseOfRunningMember(startInput)) return undefined;
  // This initial member has never run, but it starts as a joining member and not as an initial one. Otherwise
  // two empty initial members could elect one of themselves, and ignore a third initial member that has
  // restored data.
  return startFirstRun(startInput, {
    memberId: ownListEntry.id,
    clusterId: memberListOrStep.clusterId,
    origin: "joined",
  });
}

/**
 * Returns the next step of an initial member that finds its cluster running already, if that member is a
 * separate raft-node. Such a raft-node lacks the NATS permission to request a quorum-confirmed member list.
 */
function joinAsRaftNode(
  startInput: StartInput,
  memberId: bigint,
  { hasLostData, copies }: EarlierRun,
): Step | undefined {
  const { notices = [] } = startInput.responses;
  const hasLeader =
    notices.some(({ leader }) => leader !== undefined) || copies.some(({ copy }) => copy?.hasLeader);
  if (!hasLeader) return undefined;
  if (hasLostData || startInput.flags.explicitIds !== undefined) return healOrRefuse(startInput, memberId);
  // The initial members' bootstrap agreement doesn't name this member. So the member may have been left out
  // of the bootstrap, or removed and added again.
  return lacksResponseOfRunningMember(startInput) ? undefined : findOwnId(startInput, memberId);
}

/**
 * Whether another initial member is running, but has not yet said what it knows about this member's data
 * directory. That other member may be the only one that knows that this member has lost a disk. Its response
 * can be missing for two reasons: it is late, or an empty member has responded under its id after a swap of
 * volumes.
 */
function lacksResponseOfRunningMember({
  responses: { initialMembers = [], notices = [] },
}: StartInput): boolean {
  return initialMembers.some(
    ({ id, response }) => response?.kind !== "begun" && notices.some(({ sender }) => sender === id),
  );
}

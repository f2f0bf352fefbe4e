import type { StartInput, MemberWithData } from "../inputs";
import { wait, type Step } from "../step";
import { startFirstRun } from "./first-run";
import { queryMemberList, findOwnId, hasOwnUrls, hasEverStarted, healOrRefuse } from "./listed-member";
import { joinRestoredCluster } from "./restored-cluster";

/** The evidence that the cluster has run without this initial member's current data directory. */
export interface EarlierRun {
  /**
   * True if this initial member was part of the cluster, and has lost its disk. False if that is unknown, and
   * only the member list can show it.
   */
  readonly hasLostData: boolean;
  readonly copies: readonly MemberWithData[];
}

/**
 * Returns the next step of an initial member with an empty directory, when its cluster turns out to be
 * running already.
 */
export function joinAsLateInitialMember(input: StartInput, memberId: bigint, earlierRun: EarlierRun): Step {
  const { hasLostData, copies } = earlierRun;
  const step =
    (hasLostData ? undefined : joinRestoredCluster(input, memberId)) ??
    (input.flags.isSeparateNode ? joinAsRaftNode : joinAsMember)(input, memberId, earlierRun);
  return step ?? wait({ kind: "cluster-has-run", hasLostData, copies });
}

function joinAsMember(input: StartInput, memberId: bigint, { hasLostData }: EarlierRun): Step | undefined {
  // An initial member that has lost its data never votes, even if the majority needs it.
  const memberListOrStep = queryMemberList(
    input,
    (member) =>
      !hasEverStarted(member) && (member.id === memberId ? !hasLostData : hasOwnUrls(input, member)),
  );
  if (memberListOrStep === undefined || "kind" in memberListOrStep) return memberListOrStep;
  const initialMember = memberListOrStep.members.find(({ id }) => id === memberId);
  // The initial member may have been removed and added again, which gave it a new id.
  const self = initialMember ?? memberListOrStep.members.find((member) => hasOwnUrls(input, member));
  if (self === undefined || hasEverStarted(self) || (initialMember !== undefined && hasLostData))
    return healOrRefuse(input, self?.id);
  if (initialMember !== undefined && lacksResponseOfRunningMember(input)) return undefined;
  // This initial member has never run, but it starts like a member that joins. If two empty members started
  // as initial members, they could elect one of themselves, and ignore a third initial member that has
  // restored data.
  return startFirstRun(input, { memberId: self.id, clusterId: memberListOrStep.clusterId, origin: "joined" });
}

/**
 * Returns the next step of a separate raft-node that is an initial member and finds its cluster running
 * already. Its broker permissions don't allow it to request a member list that a majority has confirmed.
 */
function joinAsRaftNode(
  input: StartInput,
  memberId: bigint,
  { hasLostData, copies }: EarlierRun,
): Step | undefined {
  const { notices = [] } = input.responses;
  const hasLeader =
    notices.some(({ leader }) => leader !== undefined) || copies.some(({ copy }) => copy?.hasLeader);
  if (!hasLeader) return undefined;
  if (hasLostData || input.flags.explicitIds !== undefined) return healOrRefuse(input, memberId);
  // No agreement names this initial member, so it may have been left out, or removed and added again.
  return lacksResponseOfRunningMember(input) ? undefined : findOwnId(input, memberId);
}

/**
 * Whether an initial member runs, but has not said what it knows about this member's data directory. It may
 * be the only one that knows of a lost disk. Its response may be late. Or, after a swap of volumes, an empty
 * member has responded under its id.
 */
function lacksResponseOfRunningMember({
  responses: { initialMembers = [], notices = [] },
}: StartInput): boolean {
  return initialMembers.some(
    ({ id, response }) => response?.kind !== "begun" && notices.some(({ sender }) => sender === id),
  );
}

/**
 * Decides what a member with an empty directory does if the cluster may list it already. That is so if an
 * operator has added the member, or if it is an initial member that starts late.
 *
 * The member's flags stay the same at later starts. So an empty directory may mean either a first start or
 * lost data, and only the peers can tell which. A member that has run before has forgotten its votes, and
 * must not come back under its old id.
 */
import { hasVote, majorityOf } from "@quorate/quorum";
import { listedPeerUrls } from "../advice";
import type { StartInput, ListedMember, MemberList, MemberReport } from "../inputs";
import { isAtRenamedBrokers, isClusterRecovered, isFromLeader, isOfCluster } from "../observations";
import type { Identity } from "../record";
import { ask, refuse, wait, type Step } from "../step";
import { requestAdmission, joinUnderNewId } from "./admission";
import { startFirstRun } from "./first-run";

/** Returns the next step of a member or a raft-node that an operator has added with `member add`. */
export function joinAsAdded(startInput: StartInput): Step {
  if (!startInput.flags.isSeparateNode) return joinByPeerUrls(startInput);
  const ids = startInput.flags.explicitIds ?? startInput.directory.record.identity;
  return ids === undefined ? findOwnId(startInput) : joinById(startInput, ids);
}

/** Joins as the member that has this process's peer URLs in the member list. */
function joinByPeerUrls(startInput: StartInput): Step {
  const isSelf = (member: ListedMember): boolean => hasSamePeerUrlsAsFlags(startInput, member);
  const memberListOrStep = queryMemberList(startInput, isSelf);
  if (memberListOrStep === undefined) return wait({ kind: "member-id-unknown" });
  if ("kind" in memberListOrStep) return memberListOrStep;
  const ownListEntry = memberListOrStep.members.find(isSelf);
  if (ownListEntry === undefined || hasEverStarted(ownListEntry))
    return healOrRefuse(startInput, ownListEntry?.id);
  return startFirstRun(startInput, {
    memberId: ownListEntry.id,
    clusterId: memberListOrStep.clusterId,
    origin: "joined",
  });
}

/** Joins a raft-node that knows its ids, after asking its peers whether it has run before. */
function joinById(
  startInput: StartInput,
  { memberId, clusterId }: Pick<Identity, "memberId" | "clusterId">,
): Step {
  const { flags, directory, responses, randomIds } = startInput;
  const { notices, runHistory } = responses;
  const startWithThisId = (): Step => startFirstRun(startInput, { memberId, clusterId, origin: "joined" });
  // A stored identity means that a first start was interrupted. That start is resumed, unless the member has
  // since run with another directory. That can happen if this volume was not mounted, so that the member used
  // the empty mount point.
  const isResumingFirstStart = directory.record.identity !== undefined;
  if (notices === undefined) return ask({ about: "notices" });
  const peerIds = notices.filter((notice) => isOfCluster(notice, { clusterId })).map(({ sender }) => sender);
  if (isResumingFirstStart && peerIds.length === 0) return startWithThisId();
  // The member must wait for a peer, because only the cluster's members know the nonce (`mark`) that
  // distinguishes this cluster from others with the same id. Without the nonce, this member would accept
  // messages from any of them.
  if (peerIds.length === 0)
    return wait({
      kind: "cluster-silent",
      cluster: flags.cluster,
      clusterId,
      seesOtherCluster: notices.length > 0,
    });
  if (runHistory === undefined)
    return ask({ about: "runHistory", self: memberId, peerIds, clusterIdentity: { clusterId } });
  // An initial member stores a random directory id before the initial members agree to bootstrap. So if this
  // member took part in the bootstrap ("has-founded") and this directory has no id, its original directory is
  // lost.
  const hasLostDirectory = runHistory === "has-founded" && directory.record.directoryId === undefined;
  if (runHistory === "has-run" || hasLostDirectory) return healOrRefuse(startInput, memberId);
  // While the cluster has no leader, it may need this member's vote to reach a majority.
  const isNeededForMajority = runHistory !== "unknown" && !notices.some(isFromLeader);
  if (!flags.autoHeal || isNeededForMajority || isResumingFirstStart) return startWithThisId();
  // The member may have replaced itself before (`--auto-heal`), and then lost its data again under that newer
  // id. To find out, it asks the leader whether it could rejoin under a new id. The leader grants this dry
  // run if it knows the member's name.
  const outcome = requestAdmission(startInput, "dryRun", {
    id: randomIds.memberId,
    requestedRole: "return",
    clusterId,
  });
  if (outcome.kind === "pending") return outcome.step;
  return outcome.kind === "granted" ? joinUnderNewId(startInput) : startWithThisId();
}

/**
 * Finds the id of a raft-node that was started without `--member-id`. It searches the member list, first for
 * `initialMemberId`, and then for the peer URL that was given to `member add`.
 */
export function findOwnId(startInput: StartInput, initialMemberId?: bigint): Step {
  const { flags, responses } = startInput;
  const { notices, reports, runHistory } = responses;
  if (notices === undefined) return ask({ about: "notices" });
  if (reports === undefined)
    return ask({ about: "reports", requiredIds: notices.map(({ sender }) => sender) });
  // A member list counts only if its cluster has sent a leader notice (an announcement of term and leader).
  // This excludes a cluster that a failover has replaced, because `withoutReplacedClusters` has removed its
  // notices.
  const memberList = newestReport(
    reports.filter(({ clusterId }) => notices.some((notice) => isOfCluster(notice, { clusterId }))),
  );
  const ownListEntry =
    memberList?.members.find(({ id }) => id === initialMemberId) ??
    memberList?.members.find((member) => hasSamePeerUrlsAsFlags(startInput, member));
  if (ownListEntry !== undefined && runHistory === "has-founded")
    return healOrRefuse(startInput, ownListEntry.id);
  // If the peers can't say whether this member has run ("unknown"), `joinById` would assume a first start.
  // But the peers that list this member may only have been slow to answer, so the member waits instead.
  if (ownListEntry !== undefined && runHistory !== "unknown")
    return joinById(startInput, { memberId: ownListEntry.id, clusterId: memberList!.clusterId });
  if (ownListEntry === undefined && memberList !== undefined && notices.some(isFromLeader))
    return healOrRefuse(startInput, memberList.members.find(({ name }) => name === flags.name)?.id);
  return wait({ kind: "node-id-unknown", cluster: flags.cluster });
}

/**
 * Lets an empty member that can't keep its id join under a new one, or refuses the start if healing is off.
 *
 * @param formerId The id under which this member has run. `undefined` if the cluster doesn't know it.
 */
export function healOrRefuse(startInput: StartInput, formerId: bigint | undefined): Step {
  const { notices } = startInput.responses;
  if (notices === undefined) return ask({ about: "notices" });
  // A cluster that a recovery created takes its former members back even without `--auto-heal`.
  if (startInput.flags.autoHeal || isClusterRecovered(startInput)) return joinUnderNewId(startInput);
  // The brokers' name shows that the cluster comes from a recovery or from `--force-new-cluster`. Only the
  // members' leader notices show from which. If there are none, the brokers may not have been connected yet,
  // so the member waits and asks again.
  if (notices.length === 0 && isAtRenamedBrokers(startInput)) return wait();
  return refuse(
    formerId === undefined ? { kind: "not-listed" } : { kind: "has-run-before", memberId: formerId },
  );
}

/**
 * Returns the member list, or the step that queries it.
 *
 * @param isAwaited Selects this member. If the cluster needs this voter for a majority, an unconfirmed list
 *   is accepted.
 * @returns `undefined` if no majority confirms a list, and the cluster doesn't need this voter for a
 *   majority.
 */
export function queryMemberList(
  { responses }: StartInput,
  isAwaited: (member: ListedMember) => boolean,
): MemberList | Step | undefined {
  if (responses.members === undefined) return ask({ about: "members" });
  if (responses.members !== "unconfirmed") return responses.members;
  return responses.reports === undefined
    ? ask({ about: "reports" })
    : reportForAwaitedVoter(responses.reports, isAwaited);
}

/**
 * Finds a member list for an empty voter that the cluster needs to reach a majority. Usually a majority
 * confirms the list, but that is impossible until this voter runs. So, as in etcd, the voter uses the list
 * that the running members have applied.
 *
 * @returns The newest reported list, or `undefined` unless two conditions hold. The responding voters are not
 *   a majority. And they would be a majority together with this voter (`isSelf`) and the other voters that
 *   have never run.
 */
export function reportForAwaitedVoter(
  reports: readonly MemberReport[],
  isSelf: (member: ListedMember) => boolean,
): MemberReport | undefined {
  const newestMemberList = newestReport(reports);
  const voters = newestMemberList?.members.filter(hasVote) ?? [];
  const ownListEntry = voters.find(isSelf);
  if (ownListEntry === undefined) return undefined;
  const respondingVoters = voters.filter(({ id }) => reports.some(({ memberId }) => memberId === id));
  const majoritySize = majorityOf(voters.length);
  if (respondingVoters.includes(ownListEntry) || respondingVoters.length >= majoritySize) return undefined;
  const votersYetToStart = voters.filter((voter) => voter === ownListEntry || !hasEverStarted(voter));
  return new Set([...respondingVoters, ...votersYetToStart]).size >= majoritySize
    ? newestMemberList
    : undefined;
}

/** Whether a listed member has ever started. A member publishes its client URLs at its first start. */
export function hasEverStarted({ clientUrls }: ListedMember): boolean {
  return clientUrls.length > 0;
}

export function hasSamePeerUrlsAsFlags({ flags }: StartInput, { peerUrls }: ListedMember): boolean {
  return peerUrls.toSorted().join() === listedPeerUrls(flags).toSorted().join();
}

/** Returns the member list of the member that has applied the most log entries. */
export function newestReport(reports: readonly MemberReport[]): MemberReport | undefined {
  return reports.toSorted((one, other) => other.appliedIndex - one.appliedIndex)[0];
}

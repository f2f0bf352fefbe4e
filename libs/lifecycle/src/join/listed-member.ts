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
export function joinAsAdded(input: StartInput): Step {
  if (!input.flags.isSeparateNode) return joinByPeerUrls(input);
  const ids = input.flags.explicitIds ?? input.directory.record.identity;
  return ids === undefined ? findOwnId(input) : joinById(input, ids);
}

/** Joins as the member that has this process's peer URLs in the member list. */
function joinByPeerUrls(input: StartInput): Step {
  const isSelf = (member: ListedMember): boolean => hasOwnUrls(input, member);
  const memberListOrStep = queryMemberList(input, isSelf);
  if (memberListOrStep === undefined) return wait({ kind: "member-id-unknown" });
  if ("kind" in memberListOrStep) return memberListOrStep;
  const self = memberListOrStep.members.find(isSelf);
  if (self === undefined || hasEverStarted(self)) return healOrRefuse(input, self?.id);
  return startFirstRun(input, { memberId: self.id, clusterId: memberListOrStep.clusterId, origin: "joined" });
}

/** Joins a raft-node that knows its ids, after asking its peers whether it has run before. */
function joinById(
  input: StartInput,
  { memberId, clusterId }: Pick<Identity, "memberId" | "clusterId">,
): Step {
  const { flags, directory, responses, randomIds } = input;
  const { notices, runHistory } = responses;
  const startWithThisId = (): Step => startFirstRun(input, { memberId, clusterId, origin: "joined" });
  // A stored identity means that a first start was interrupted. That start is resumed, unless the member has
  // since run in another directory, for example in the bare mount point while this volume was not mounted.
  const isResumed = directory.record.identity !== undefined;
  if (notices === undefined) return ask({ about: "notices" });
  const peerIds = notices.filter((notice) => isOfCluster(notice, { clusterId })).map(({ sender }) => sender);
  if (isResumed && peerIds.length === 0) return startWithThisId();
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
  // An initial member stores a random directory id before the bootstrap agreement is made. So a directory
  // without an id can't be the one that the agreement lists: that directory is lost.
  const hasLostDirectory = runHistory === "has-founded" && directory.record.directoryId === undefined;
  if (runHistory === "has-run" || hasLostDirectory) return healOrRefuse(input, memberId);
  // While the cluster has no leader, it may need this member's vote to reach a majority.
  const isNeededForMajority = runHistory !== "unknown" && !notices.some(isFromLeader);
  if (!flags.autoHeal || isNeededForMajority || isResumed) return startWithThisId();
  // The member may have replaced itself before (`--auto-heal`), and then lost its data again under that newer
  // id. In that case the leader knows the member's name, and grants this dry run.
  const outcome = requestAdmission(input, "dryRun", {
    id: randomIds.memberId,
    requestedRole: "return",
    clusterId,
  });
  if (outcome.kind === "pending") return outcome.step;
  return outcome.kind === "granted" ? joinUnderNewId(input) : startWithThisId();
}

/**
 * Looks up the id of a raft-node that has no `--member-id` in the member list. It searches first for
 * `initialMemberId`, and then for the peer URL that was given to `member add`.
 */
export function findOwnId(input: StartInput, initialMemberId?: bigint): Step {
  const { flags, responses } = input;
  const { notices, reports, runHistory } = responses;
  if (notices === undefined) return ask({ about: "notices" });
  if (reports === undefined)
    return ask({ about: "reports", requiredIds: notices.map(({ sender }) => sender) });
  // Only member lists from clusters with a leader notice count. A cluster that a failover has replaced is
  // thereby ignored, because its notices were filtered out earlier.
  const memberList = newestReport(
    reports.filter(({ clusterId }) => notices.some((notice) => isOfCluster(notice, { clusterId }))),
  );
  const self =
    memberList?.members.find(({ id }) => id === initialMemberId) ??
    memberList?.members.find((member) => hasOwnUrls(input, member));
  if (self !== undefined && runHistory === "has-founded") return healOrRefuse(input, self.id);
  // With the run history "unknown", `joinById` would assume a first start. But the peers that list this
  // member may only have been slow to answer, so the member waits instead.
  if (self !== undefined && runHistory !== "unknown")
    return joinById(input, { memberId: self.id, clusterId: memberList!.clusterId });
  if (self === undefined && memberList !== undefined && notices.some(isFromLeader))
    return healOrRefuse(input, memberList.members.find(({ name }) => name === flags.name)?.id);
  return wait({ kind: "node-id-unknown", cluster: flags.cluster });
}

/**
 * Lets an empty member that can't keep its id join under a new one, or refuses the start if healing is off.
 *
 * @param formerId The id under which this member has run. `undefined` if the cluster doesn't know it.
 */
export function healOrRefuse(input: StartInput, formerId: bigint | undefined): Step {
  const { notices } = input.responses;
  if (notices === undefined) return ask({ about: "notices" });
  // A cluster that a recovery created takes its former members back even without `--auto-heal`.
  if (input.flags.autoHeal || isClusterRecovered(input)) return joinUnderNewId(input);
  // Only the leader notices show whether the cluster comes from a recovery or from `--force-new-cluster`.
  // There may be none yet because the brokers had not connected when they were requested, so wait and ask
  // again.
  if (notices.length === 0 && isAtRenamedBrokers(input)) return wait();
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
  const newest = newestReport(reports);
  const voters = newest?.members.filter(hasVote) ?? [];
  const self = voters.find(isSelf);
  if (self === undefined) return undefined;
  const respondingVoters = voters.filter(({ id }) => reports.some(({ memberId }) => memberId === id));
  const majority = majorityOf(voters.length);
  if (respondingVoters.includes(self) || respondingVoters.length >= majority) return undefined;
  const expectedVoters = voters.filter((voter) => voter === self || !hasEverStarted(voter));
  return new Set([...respondingVoters, ...expectedVoters]).size >= majority ? newest : undefined;
}

/** Whether a listed member has ever started. A member publishes its client URLs at its first start. */
export function hasEverStarted({ clientUrls }: ListedMember): boolean {
  return clientUrls.length > 0;
}

export function hasOwnUrls({ flags }: StartInput, { peerUrls }: ListedMember): boolean {
  return peerUrls.toSorted().join() === listedPeerUrls(flags).toSorted().join();
}

export function newestReport(reports: readonly MemberReport[]): MemberReport | undefined {
  return reports.toSorted((one, other) => other.appliedIndex - one.appliedIndex)[0];
}

/**
 * Decides for an empty directory whose member may be in the cluster's list already, because a person has
 * added it or it is a late initial member.
 *
 * Its flags stay the same at later starts. So an empty directory may mean its first start or lost data, and
 * its peers must tell which. A member that has run before has forgotten its votes, and must not come back
 * under its id.
 */
import { hasVote, majorityOf } from "@quorate/quorum";
import { listedPeerUrls } from "../advice";
import type { StartInput, ListedMember, MemberList, MemberReport } from "../inputs";
import { isAtRenamedBrokers, isClusterRecovered, isFromLeader, isOfCluster } from "../observations";
import type { Identity } from "../record";
import { ask, refuse, wait, type Step } from "../step";
import { requestAdmission, joinUnderNewId } from "./admission";
import { startFirstRun } from "./first-run";

/** Decides for a member or a raft-node that an operator has added. */
export function joinAsAdded(input: StartInput): Step {
  if (!input.flags.isSeparateNode) return joinByPeerUrls(input);
  const ids = input.flags.explicitIds ?? input.directory.record.identity;
  return ids === undefined ? findOwnId(input) : joinById(input, ids);
}

/** Joins as the member that has this process's peer URLs in the member list. */
function joinByPeerUrls(input: StartInput): Step {
  const isSelf = (member: ListedMember): boolean => hasOwnUrls(input, member);
  const list = queryMemberList(input, isSelf);
  if (list === undefined) return wait({ kind: "member-id-unknown" });
  if ("kind" in list) return list;
  const self = list.members.find(isSelf);
  if (self === undefined || hasEverStarted(self)) return healOrRefuse(input, self?.id);
  return startFirstRun(input, { memberId: self.id, clusterId: list.clusterId, origin: "joined" });
}

/** Joins a raft-node that knows its ids, after asking its peers whether it has run before. */
function joinById(
  input: StartInput,
  { memberId, clusterId }: Pick<Identity, "memberId" | "clusterId">,
): Step {
  const { flags, directory, responses, randomIds } = input;
  const { notices, runHistory } = responses;
  const keepId = (): Step => startFirstRun(input, { memberId, clusterId, origin: "joined" });
  // An interrupted first start resumes, unless the member has since run in another directory, such as the
  // mount point of this one.
  const isResumed = directory.record.identity !== undefined;
  if (notices === undefined) return ask({ about: "notices" });
  const peers = notices.filter((notice) => isOfCluster(notice, { clusterId })).map(({ sender }) => sender);
  if (isResumed && peers.length === 0) return keepId();
  // Only the cluster's members know the random mark of its lineage. Without the mark, this member would
  // accept messages from any cluster with the same id.
  if (peers.length === 0)
    return wait({
      kind: "cluster-silent",
      cluster: flags.cluster,
      clusterId,
      seesOtherCluster: notices.length > 0,
    });
  if (runHistory === undefined)
    return ask({ about: "runHistory", self: memberId, peerIds: peers, clusterIdentity: { clusterId } });
  // An initial member gives its directory an id before the others agree on it. So a directory without one is
  // not the agreed one.
  const hasLostDirectory = runHistory === "has-founded" && directory.record.directoryId === undefined;
  if (runHistory === "has-run" || hasLostDirectory) return healOrRefuse(input, memberId);
  // Without a leader, the majority may need this member.
  const isNeededForMajority = runHistory !== "unknown" && !notices.some(isFromLeader);
  if (!flags.autoHeal || isNeededForMajority || isResumed) return keepId();
  // The member may have healed before, and lost its data under a later id. The leader then knows its name.
  const outcome = requestAdmission(input, "dryRun", {
    id: randomIds.memberId,
    requestedRole: "return",
    clusterId,
  });
  if (outcome.kind === "pending") return outcome.step;
  return outcome.kind === "granted" ? joinUnderNewId(input) : keepId();
}

/**
 * Finds the id of a raft-node without `--member-id` in the member list: as an initial member, or by the peer
 * URL of `member add`.
 */
export function findOwnId(input: StartInput, initialMemberId?: bigint): Step {
  const { flags, responses } = input;
  const { notices, reports, runHistory } = responses;
  if (notices === undefined) return ask({ about: "notices" });
  if (reports === undefined)
    return ask({ about: "reports", requiredIds: notices.map(({ sender }) => sender) });
  // The notices leave out a cluster that a failover has replaced.
  const list = newestReport(
    reports.filter(({ clusterId }) => notices.some((notice) => isOfCluster(notice, { clusterId }))),
  );
  const self =
    list?.members.find(({ id }) => id === initialMemberId) ??
    list?.members.find((member) => hasOwnUrls(input, member));
  if (self !== undefined && runHistory === "has-founded") return healOrRefuse(input, self.id);
  // "unknown" would pass for a first start, but the members that list this one may only have been slow to
  // answer.
  if (self !== undefined && runHistory !== "unknown")
    return joinById(input, { memberId: self.id, clusterId: list!.clusterId });
  if (self === undefined && list !== undefined && notices.some(isFromLeader))
    return healOrRefuse(input, list.members.find(({ name }) => name === flags.name)?.id);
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
  // A recovered cluster takes its former members back also without `--auto-heal`.
  if (input.flags.autoHeal || isClusterRecovered(input)) return joinUnderNewId(input);
  // Only the notices tell a recovered cluster from a forced one. They may have been asked for before the
  // brokers were connected.
  if (notices.length === 0 && isAtRenamedBrokers(input)) return wait();
  return refuse(
    formerId === undefined ? { kind: "not-listed" } : { kind: "has-run-before", memberId: formerId },
  );
}

/**
 * Returns the member list, or the step that queries it.
 *
 * @returns `undefined` if no majority confirms a list, and the cluster doesn't depend on the voter that
 *   `isAwaited` selects.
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
 * Finds a list of members for an empty voter without which the cluster has no majority. Usually a majority
 * confirms the list, but here none can before this voter runs. So, as in etcd, the voter goes by the list
 * that the running members have applied.
 *
 * @returns The newest report, if the answering voters are no majority, but would be one together with the
 *   voter that `isSelf` selects and the other voters that have never run.
 */
export function reportForAwaitedVoter(
  reports: readonly MemberReport[],
  isSelf: (member: ListedMember) => boolean,
): MemberReport | undefined {
  const newest = newestReport(reports);
  const voters = newest?.members.filter(hasVote) ?? [];
  const self = voters.find(isSelf);
  if (self === undefined) return undefined;
  const responding = voters.filter(({ id }) => reports.some(({ memberId }) => memberId === id));
  const majority = majorityOf(voters.length);
  if (responding.includes(self) || responding.length >= majority) return undefined;
  const expectedVoters = voters.filter((voter) => voter === self || !hasEverStarted(voter));
  return new Set([...responding, ...expectedVoters]).size >= majority ? newest : undefined;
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

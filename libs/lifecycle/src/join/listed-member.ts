/**
 * Decides for an empty directory whose member may be in the cluster's list already, because a person has added it or it is a late initial member.
 *
 * Its flags stay the same at later starts. So an empty directory may mean its first start or lost data, and its peers must tell which. A
 * member that has run before has forgotten its votes, and must not come back under its id.
 */
import { hasVote, majorityOf } from "@quorate/quorum";
import { listedPeerUrls } from "../advice";
import type { Facts, ListedMember, MemberList, MemberReport } from "../facts";
import { isAtRenamedBrokers, isClusterRecovered, isFromLeader, isOfCluster } from "../observations";
import type { Identity } from "../record";
import { ask, refuse, wait, type Step } from "../step";
import { askLeader, joinUnderNewId } from "./admission";
import { firstRun } from "./first-run";

/** For a member or a raft-node that a person has added. */
export function joinAsAdded(facts: Facts): Step {
  if (!facts.flags.isSeparateNode) return joinByPeerUrls(facts);
  const ids = facts.flags.givenIds ?? facts.folder.record.identity;
  return ids === undefined ? findOwnId(facts) : joinById(facts, ids);
}

/** A member finds its id in the list of members. */
function joinByPeerUrls(facts: Facts): Step {
  const isSelf = (member: ListedMember): boolean => hasOwnUrls(facts, member);
  const list = askForMembers(facts, isSelf);
  if (list === undefined) return wait({ kind: "member-id-unknown" });
  if ("kind" in list) return list;
  const self = list.members.find(isSelf);
  if (self === undefined || hasRun(self)) return healOrRefuse(facts, self?.id);
  return firstRun(facts, { memberId: self.id, clusterId: list.clusterId, origin: "joined" });
}

/** A raft-node that knows its ids asks its peers whether it has run. */
function joinById(facts: Facts, { memberId, clusterId }: Pick<Identity, "memberId" | "clusterId">): Step {
  const { flags, folder, heard, drawn } = facts;
  const { notices, past } = heard;
  const keepId = (): Step => firstRun(facts, { memberId, clusterId, origin: "joined" });
  // A first start that broke off goes on, unless the member has since run in another directory, such as the mount point of this one.
  const isRepeated = folder.record.identity !== undefined;
  if (notices === undefined) return ask({ about: "notices" });
  const peers = notices.filter((notice) => isOfCluster(notice, { clusterId })).map(({ sender }) => sender);
  if (isRepeated && peers.length === 0) return keepId();
  // Only its members know the cluster's mark. Without that, this member would take messages of any cluster with the same id.
  if (peers.length === 0)
    return wait({
      kind: "cluster-silent",
      cluster: flags.cluster,
      clusterId,
      hearsOther: notices.length > 0,
    });
  if (past === undefined)
    return ask({ about: "past", self: memberId, asked: peers, clusterIdentity: { clusterId } });
  // An initial member gives its directory an id before the others agree on it. So a directory without one is not the agreed one.
  const hasLostDirectory = past === "has-founded" && folder.record.directoryId === undefined;
  if (past === "has-run" || hasLostDirectory) return healOrRefuse(facts, memberId);
  // Without a leader, the majority may need this member.
  const isAwaited = past !== "unknown" && !notices.some(isFromLeader);
  if (!flags.autoHeal || isAwaited || isRepeated) return keepId();
  // It may have healed before, and lost its data under a later id. The leader then knows its name.
  const outcome = askLeader(facts, "dryRun", { id: drawn.memberId, requestedRole: "return", clusterId });
  if (outcome.kind === "pending") return outcome.step;
  return outcome.kind === "granted" ? joinUnderNewId(facts) : keepId();
}

/** A raft-node that was not told its id finds itself in the list of members: as an initial member, or by the peer URL of `member add`. */
export function findOwnId(facts: Facts, founderId?: bigint): Step {
  const { flags, heard } = facts;
  const { notices, reports, past } = heard;
  if (notices === undefined) return ask({ about: "notices" });
  if (reports === undefined) return ask({ about: "reports", known: notices.map(({ sender }) => sender) });
  // The notices leave out a cluster that a failover has replaced.
  const list = newestOf(
    reports.filter(({ clusterId }) => notices.some((one) => isOfCluster(one, { clusterId }))),
  );
  const self =
    list?.members.find(({ id }) => id === founderId) ??
    list?.members.find((member) => hasOwnUrls(facts, member));
  if (self !== undefined && past === "has-founded") return healOrRefuse(facts, self.id);
  // "unknown" would pass for a first start, but the members that list this one may only have been slow to answer.
  if (self !== undefined && past !== "unknown")
    return joinById(facts, { memberId: self.id, clusterId: list!.clusterId });
  if (self === undefined && list !== undefined && notices.some(isFromLeader))
    return healOrRefuse(facts, list.members.find(({ name }) => name === flags.name)?.id);
  return wait({ kind: "node-id-unknown", cluster: flags.cluster });
}

/** @param formerId The id under which this member has run. `undefined`: the cluster doesn't know it. */
export function healOrRefuse(facts: Facts, formerId: bigint | undefined): Step {
  const { notices } = facts.heard;
  if (notices === undefined) return ask({ about: "notices" });
  // A recovered cluster takes its former members back also without `--auto-heal`.
  if (facts.flags.autoHeal || isClusterRecovered(facts)) return joinUnderNewId(facts);
  // Only the notices tell a recovered cluster from a forced one. They may have been asked for before the brokers were connected.
  if (notices.length === 0 && isAtRenamedBrokers(facts)) return wait();
  return refuse(
    formerId === undefined ? { kind: "not-listed" } : { kind: "has-run-before", memberId: formerId },
  );
}

/** @returns `undefined` if no majority confirms a list, and none needs the voter that `isAwaited` selects. */
export function askForMembers(
  { heard }: Facts,
  isAwaited: (member: ListedMember) => boolean,
): MemberList | Step | undefined {
  if (heard.members === undefined) return ask({ about: "members" });
  if (heard.members !== "unconfirmed") return heard.members;
  return heard.reports === undefined
    ? ask({ about: "reports" })
    : reportForAwaitedVoter(heard.reports, isAwaited);
}

/**
 * Finds a list of members for an empty voter without which the cluster has no majority. Usually a majority confirms the list, but here none
 * can before this voter runs. So, as in etcd, the voter goes by the list that the running members have applied.
 *
 * @returns The newest report, if the answering voters are no majority, but would be one together with the voter that `isSelf` selects and
 *   the other voters that have never run.
 */
export function reportForAwaitedVoter(
  reports: readonly MemberReport[],
  isSelf: (member: ListedMember) => boolean,
): MemberReport | undefined {
  const newest = newestOf(reports);
  const voters = newest?.members.filter(hasVote) ?? [];
  const self = voters.find(isSelf);
  if (self === undefined) return undefined;
  const answering = voters.filter(({ id }) => reports.some(({ memberId }) => memberId === id));
  const majority = majorityOf(voters.length);
  if (answering.includes(self) || answering.length >= majority) return undefined;
  const coming = voters.filter((voter) => voter === self || !hasRun(voter));
  return new Set([...answering, ...coming]).size >= majority ? newest : undefined;
}

/** A member publishes its client URLs at its first start. */
export function hasRun({ clientUrls }: ListedMember): boolean {
  return clientUrls.length > 0;
}

export function hasOwnUrls({ flags }: Facts, { peerUrls }: ListedMember): boolean {
  return peerUrls.toSorted().join() === listedPeerUrls(flags).toSorted().join();
}

export function newestOf(reports: readonly MemberReport[]): MemberReport | undefined {
  return reports.toSorted((one, other) => other.appliedIndex - one.appliedIndex)[0];
}

import { hexId } from "@quorate/base";
import { hasVote, majorityOf } from "@quorate/quorum";
import type { Application, Facts, ListedMember, MemberReport, Verdict, RequestedRole } from "./facts";
import type { Lineage } from "./lineage";
import { isOfCluster, leaderAmong } from "./leaders";
import { vacatedBy, vacatedUrls } from "./moves";
import { lineageOf, type Identity, type MemberRecord } from "./record";
import { ask, refuse, type Step } from "./step";

/** Whether an empty directory must ask the leader for a new id. It must never found a cluster, or take an id that it had before. */
export function mustApply({ flags, folder }: Facts): boolean {
  const { admission, rejoin } = folder.record;
  return flags.mustJoin || folder.hasSetAside === true || admission !== undefined || rejoin !== undefined;
}

export function isAfterFailover({ heard: { notices = [] } }: Facts): boolean {
  return notices.some(({ lineage }) => lineage?.ancestors[0]?.isFailover === true);
}

/** Whether `quorate recover` or a failover has made the cluster. Such a cluster admits its former members by itself. */
export function isRecovered({ network, heard }: Facts): boolean {
  return [network, ...(heard.notices ?? []).map(({ lineage }) => lineage)].some(
    (one) => one?.ancestors.length,
  );
}

/**
 * Asks the leader until it has admitted this directory as a learner.
 *
 * @param clusterId The cluster in which a member has run in this folder.
 */
export function apply(facts: Facts, clusterId = facts.flags.givenIds?.clusterId): Step {
  const { flags, folder, heard, drawn } = facts;
  const { record } = folder;
  const { admission } = record;
  const isExpired = heard.verdict?.kind === "expired" && heard.verdict.askedId === admission?.memberId;
  // A new member id is drawn if there is none, or if the leader says that it was removed. A granted id is also dropped if the record has
  // lost the directory's id, because the member may already have voted under it.
  if (admission === undefined || (admission.isGranted && record.directoryId === undefined) || isExpired) {
    if (folder.contents === "unused-log")
      return {
        kind: "set-aside",
        part: "data",
        note: "the files of a first start under another id are set aside",
      };
    return {
      kind: "write",
      record: { ...record, admission: { memberId: drawn.memberId, isGranted: false } },
    };
  }
  const { memberId } = admission;
  const verdict = askForAdmission(facts, "verdict", {
    id: memberId,
    requestedRole: requestedRoleOf(facts),
    clusterId,
  });
  if (verdict.kind === "refused" || verdict.kind === "expired") {
    const refusal = refuse("member-identity", `Cannot start ${flags.name} without data: ${verdict.why}.`);
    return { ...refusal, record: { ...record, admission: undefined } };
  }
  if (verdict.kind !== "granted") return verdict;
  const step = begin(
    facts,
    { memberId, clusterId: verdict.clusterId, origin: "joined" },
    { memberId, isGranted: true },
  );
  const note = `healing: this member is admitted as a learner, with the id ${hexId(memberId)}`;
  return step.kind === "write" ? { ...step, note } : step;
}

export function requestedRoleOf(facts: Facts): RequestedRole {
  const { flags, folder, network } = facts;
  const { rejoin } = folder.record;
  if (["return", "voter"].includes(flags.requestedRole) && (rejoin !== undefined || isRecovered(facts))) {
    // A former member that the operator has removed since a failover must not take a vote back to the lost site.
    // The record of a raft-node goes aside with its data, and `rejoin` with it.
    const returns =
      rejoin !== undefined ||
      folder.record.hasBegun ||
      (flags.isApart && folder.hasSetAside === true) ||
      flags.requestedRole === "return";
    return returns && isAfterFailover(facts) ? "standby" : "voter";
  }
  return network?.hasCalled === true ? "return" : flags.requestedRole;
}

/** Returns the leader's final verdict, or the step that leads to it. */
export function askForAdmission(
  { heard, folder }: Facts,
  about: "trial" | "verdict",
  application: Application,
): Step | Exclude<Verdict, { readonly kind: "wait" }> {
  if (heard.notices === undefined) return ask({ about: "notices" });
  const { clusterId } = application;
  const leader = leaderAmong(
    heard.notices,
    clusterId === undefined ? undefined : lineageOf(folder.record, clusterId),
  );
  if ("why" in leader) {
    const remedy = { kind: leader.hasTwo ? "choose-cluster" : "restore-majority" } as const;
    // The own cluster may be gone for good, with another one in its place.
    const isOtherLed = heard.notices.some(({ sender, leader }) => sender === leader) && !leader.hasTwo;
    return {
      kind: "wait",
      text: `healing waits: ${leader.why}`,
      remedy: isOtherLed ? { kind: "choose-cluster" } : remedy,
    };
  }
  const verdict =
    about === "trial" ? heard.trial : heard.verdict?.askedId === application.id ? heard.verdict : undefined;
  if (verdict === undefined) return ask({ about, leader, application });
  return verdict.kind === "wait" ? { kind: "wait", text: `healing waits: ${verdict.why}` } : verdict;
}

/** Stores who this member is, and then lets it create its data. It learns its lineage from the members that run. */
export function begin(
  { flags, folder, heard, network, drawn }: Facts,
  ids: Pick<Identity, "memberId" | "clusterId" | "origin">,
  admission?: MemberRecord["admission"],
): Step {
  const { record } = folder;
  const { identity: stored, directoryId = drawn.directoryId } = record;
  const { memberId, clusterId } = ids;
  const isStored =
    stored?.memberId === memberId &&
    stored.clusterId === clusterId &&
    record.lineage?.clusterId === clusterId &&
    record.directoryId !== undefined;
  if (isStored && record.admission?.isGranted === admission?.isGranted) {
    // A member that has found its cluster through a call didn't know the ancestors then. Its broker must tell them to returning members.
    const { ancestors } = lineageOf(record, clusterId);
    if (flags.hasOwnBroker && network?.ancestors.length === 0 && ancestors.length > 0)
      return { kind: "connect", network: { ...network, ancestors } };
    // In a copy of a cluster, `member add` prints the addresses of the originals. The broker must stop calling them.
    const { peers = [], avoided = [] } = network ?? {};
    const called = [...flags.givenPeers, ...peers].filter((url) => !avoided.includes(url));
    const originals = vacatedUrls(record).filter((url) => called.includes(url));
    if (flags.hasOwnBroker && network !== undefined && originals.length > 0)
      return { kind: "connect", network: { ...network, avoided: [...avoided, ...originals] } };
    const warnings = flags.forceNewCluster
      ? ["--force-new-cluster has no effect: this member joins a cluster"]
      : [];
    const forced = flags.forceNewCluster ? { clusterId, token: flags.givenCluster } : undefined;
    const identity = { ...stored, forced };
    return { kind: "run", identity, lineage: lineageOf(record, clusterId), data: "create", warnings };
  }
  let lineage: Lineage = lineageOf(record, clusterId);
  let { vacated } = record;
  if (record.agreement === undefined || admission !== undefined) {
    if (heard.notices === undefined) return ask({ about: "notices" });
    const leader = leaderAmong(heard.notices, { clusterId });
    let candidates = heard.notices;
    if (!("why" in leader) && leader.lineage !== undefined) {
      // Without an admission, the id comes from a list of members. Another cluster's leader may have confirmed that list and be silent
      // by now, while its followers still name it.
      const ledByOther = candidates.filter((one) => (one.leader ?? leader.sender) !== leader.sender);
      candidates = admission === undefined ? [leader, ...ledByOther] : [leader];
    }
    const [told, ...others] = candidates.filter((notice) => notice.lineage?.clusterId === clusterId);
    // The list of members may have come from either of two clusters with this id.
    if (others.some((other) => !isOfCluster(other, told!.lineage)))
      return {
        kind: "wait",
        text: "waiting: TWO CLUSTERS of this name run",
        remedy: { kind: "choose-cluster" },
      };
    lineage = told?.lineage ?? { ...lineage, ancestors: network?.ancestors ?? [] };
    // It will learn the list of members, which in a copy of a cluster has the addresses of the originals.
    const left = vacatedBy(heard.notices.filter((notice) => isOfCluster(notice, lineage)));
    vacated = left.length > 0 ? left : undefined;
  }
  const identity: Identity = {
    ...{ name: flags.name, cluster: network?.cluster ?? flags.cluster, ...ids },
    ...{ hasRun: stored?.hasRun ?? false, peers: stored?.peers ?? [] },
  };
  return { kind: "write", record: { ...record, directoryId, identity, lineage, admission, vacated } };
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
  const newest = reports.toSorted((one, other) => other.appliedIndex - one.appliedIndex)[0];
  const voters = newest?.members.filter(hasVote) ?? [];
  const self = voters.find(isSelf);
  if (self === undefined) return undefined;
  const answering = voters.filter(({ id }) => reports.some(({ memberId }) => memberId === id));
  const majority = majorityOf(voters.length);
  if (answering.includes(self) || answering.length >= majority) return undefined;
  const coming = voters.filter((voter) => voter === self || voter.clientUrls.length === 0);
  return new Set([...answering, ...coming]).size >= majority ? newest : undefined;
}

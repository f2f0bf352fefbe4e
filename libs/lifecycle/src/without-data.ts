import { hexId } from "@quorate/base";
import { apply, askForAdmission, begin, isRecovered, mustApply, reportForAwaitedVoter } from "./admission";
import { decideFounding, describeCopies, type FoundingDecision } from "./decide-founding";
import type { Facts, Folder, ListedMember, MemberList } from "./facts";
import { findNetwork } from "./find-network";
import { isOfCluster } from "./leaders";
import { lineageMarkOf } from "./lineage";
import type { Agreement, Identity } from "./record";
import { listedPeerUrls, type Remedy } from "./advice/remedy";
import { ask, clusterFlagOf, connectTo, refuse, type Step } from "./step";

/** Decides for a folder in which no member has run. */
export function decideWithoutData(facts: Facts): Step {
  const { flags, folder, heard } = facts;
  const { givenIds, isApart, whenEmpty, name } = flags;
  const { identity, agreement } = folder.record;
  const isApplying = mustApply(facts);
  if (flags.forceNewCluster && !isApplying && (givenIds !== undefined || whenEmpty === "found"))
    return refuse(
      "member-identity",
      `--force-new-cluster needs a member that has run before, and ${folder.path} is empty: there is no member in it. Leave the flag out. If the member has lost its data, add --auto-heal: it then replaces itself.`,
    );
  // The files may be the folder of `quorate member`, which a raft-node with `--join` would replace as if its data were lost.
  const mayHaveOtherFiles = isApart
    ? mustApply({ ...facts, flags: { ...flags, mustJoin: false } })
    : isApplying || whenEmpty === "found";
  if (folder.contents === "other-files" && !mayHaveOtherFiles)
    return refuse(
      "member-identity",
      `Cannot use ${folder.path}: it holds other files, but no member. Choose an empty directory, or the directory of a member.`,
    );
  // A founder's id depends on the token, and the other founders may know it already.
  if (givenIds === undefined && identity?.origin === "founder" && identity.cluster !== flags.cluster)
    return refuse(
      "member-identity",
      `${folder.path} belongs to a member of the cluster ${identity.cluster}, not of ${flags.cluster} (${clusterFlagOf(flags)}).`,
    );
  const isFirstStartRepeated = agreement !== undefined || identity?.memberId === (givenIds?.memberId ?? 0n);
  if (whenEmpty === "lost" && !isApplying && !flags.autoHeal && folder.record.directoryId === undefined)
    return refuse(
      "member-identity",
      `Cannot start ${name} as a member of an existing cluster: ${folder.path} is empty. A member that lost its directory must not come ` +
        "back under its id; use --initial-cluster-state new only for a cluster that never ran, and join only for a member that was just " +
        "added and never ran. With --auto-heal it replaces itself.",
    );
  const connection = findNetwork(facts);
  if (connection !== undefined) return connection;
  if (flags.mustJoin && !flags.hasOwnBroker && folder.record.admission === undefined) {
    if (heard.notices === undefined) return ask({ about: "notices" });
    if (heard.notices.length === 0) return awaitAtBrokers(facts);
    // The leader detects a duplicate name by the peer URLs, which raft-nodes lack. So this process would replace the running member as
    // soon as that member restarts.
    if (isApart && heard.notices.some((notice) => notice.name === name))
      return refuse(
        "member-identity",
        `Cannot join as ${name}: a member of this name runs. Choose another --name.`,
      );
  }
  if (isApplying || (whenEmpty === "lost" && flags.autoHeal && !isFirstStartRepeated)) return apply(facts);
  if (whenEmpty !== "added" && identity?.origin !== "joined") return found(facts);
  if (!isApart) return joinByPeerUrls(facts);
  const ids = givenIds ?? identity;
  return ids === undefined ? findAddedNode(facts) : joinById(facts, ids);
}

/** Decides for the first start on data that etcd has left. They say who the member is. */
export function decideTakeover(facts: Facts, etcd: NonNullable<Folder["etcd"]>): Step {
  const { flags, takeover, network, drawn } = facts;
  const { memberId, clusterId } = etcd;
  if (takeover?.kind === "done") return begin(facts, { memberId, clusterId, origin: "joined" });
  const cluster = takeover?.cluster ?? (flags.forceNewCluster ? flags.cluster : etcd.cluster);
  const identity: Identity = { ...etcd, cluster, name: flags.name, origin: "joined", hasRun: false };
  const step = {
    kind: "take-over",
    identity,
    gaveUpPreferredName: takeover?.gaveUpPreferredName ?? false,
  } as const;
  // A forced member talks to nobody. Its data become those of a new cluster at the next step.
  if (flags.forceNewCluster) {
    const forced = { clusterId: drawn.clusterId.separated, token: flags.givenCluster };
    return { ...step, identity: { ...identity, forced } };
  }
  return connectTo({ cluster, brokerCluster: cluster, ancestors: [], peers: etcd.peers }, network) ?? step;
}

/**
 * Waits for a member to answer at the brokers of `--nats-url`. With such brokers no member listens at the addresses of `--join`, so the
 * cluster can be found only by its name.
 */
function awaitAtBrokers({ flags, elapsedMs }: Facts): Step {
  if (elapsedMs < flags.joinWaitMs) return { kind: "wait" };
  return refuse(
    "join-unanswered",
    `no member of the cluster ${flags.cluster} has answered at the brokers within ${flags.joinWaitMs / 1000} s (--broker-wait-ms). ` +
      `With --nats-url, --join needs the ${clusterFlagOf(flags)} of the others, and a user of their account.`,
  );
}

/**
 * Decides for a raft-node that a person has added. Its flags stay the same at later starts. So an empty directory may mean its first start
 * or lost data, and the other members must tell which.
 */
function joinById(facts: Facts, ids: Pick<Identity, "memberId" | "clusterId">): Step {
  const { flags, folder, heard, drawn } = facts;
  const { memberId, clusterId } = ids;
  const first = (): Step => begin(facts, { memberId, clusterId, origin: "joined" });
  // A first start that broke off goes on, unless the member has since run in another directory, such as the mount point of this one.
  const isRepeated = folder.record.identity !== undefined;
  if (heard.notices === undefined) return ask({ about: "notices" });
  const members = heard.notices
    .filter((notice) => isOfCluster(notice, { clusterId }))
    .map(({ sender }) => sender);
  if (isRepeated && members.length === 0) return first();
  // Only its members know the cluster's mark. Without that, this member would take messages of any cluster with the same id.
  if (members.length === 0)
    return {
      kind: "wait",
      text: `waiting for the cluster: no member of ${flags.cluster} with the id ${hexId(clusterId)} answers`,
      remedy: { kind: heard.notices.length > 0 ? "choose-cluster" : "restore-majority" },
      isUsual: true,
    };
  if (heard.past === undefined)
    return ask({ about: "past", self: memberId, asked: members, clusterIdentity: { clusterId } });
  // A founder gives its directory an id before the others agree on it. So a directory without one is not the agreed one.
  const hasLostDirectory = heard.past === "has-founded" && folder.record.directoryId === undefined;
  if (heard.past === "has-run" || hasLostDirectory) return applyOrRefuse(facts, { id: memberId });
  // Without a leader, the majority may need this member.
  const isAwaited =
    heard.past !== "unknown" && heard.notices.every(({ sender, leader }) => sender !== leader);
  if (!flags.autoHeal || isAwaited || isRepeated) return first();
  // It may have healed before, and lost its data under a later id. The leader then knows its name.
  const verdict = askForAdmission(facts, "trial", { id: drawn.memberId, requestedRole: "return", clusterId });
  if (verdict.kind === "granted") return apply(facts);
  return verdict.kind === "refused" || verdict.kind === "expired" ? first() : verdict;
}

/** A raft-node that was not told its id finds itself in the list of members: as a founder, or by the peer URL of `member add`. */
function findAddedNode(facts: Facts, founderId?: bigint): Step {
  const { flags, heard } = facts;
  if (heard.notices === undefined) return ask({ about: "notices" });
  const { notices } = heard;
  if (heard.reports === undefined)
    return ask({ about: "reports", known: notices.map(({ sender }) => sender) });
  // The notices leave out a cluster that a failover has replaced.
  const [newest] = heard.reports
    .filter(({ clusterId }) => notices.some((notice) => isOfCluster(notice, { clusterId })))
    .toSorted((one, other) => other.appliedIndex - one.appliedIndex);
  const self =
    newest?.members.find(({ id }) => id === founderId) ??
    newest?.members.find((member) => hasOwnUrls(facts, member));
  if (self !== undefined && heard.past === "has-founded") return applyOrRefuse(facts, self);
  // "unknown" would pass for a first start, but the members that list this one may only have been slow to answer.
  if (self !== undefined && heard.past !== "unknown")
    return joinById(facts, { memberId: self.id, clusterId: newest!.clusterId });
  if (self === undefined && newest !== undefined && notices.some(({ sender, leader }) => sender === leader))
    return applyOrRefuse(
      facts,
      newest.members.find(({ name }) => name === flags.name),
    );
  return {
    kind: "wait",
    text: `waiting for the cluster ${flags.cluster}, which knows the id of this member`,
    remedy: { kind: "restore-majority" },
    isUsual: true,
  };
}

/** A member that a person has added finds its id in the list of members. */
function joinByPeerUrls(facts: Facts): Step {
  const isSelf = (member: ListedMember): boolean => hasOwnUrls(facts, member);
  const list = listOfMembers(facts, isSelf);
  if (list === undefined)
    return {
      kind: "wait",
      text: "waiting for the cluster, which knows the id of this member. With --nats-url, --initial-cluster-token must be that of the other members",
      remedy: { kind: "restore-majority" },
    };
  if ("kind" in list) return list;
  const self = list.members.find(isSelf);
  if (self === undefined || self.clientUrls.length > 0) return applyOrRefuse(facts, self);
  return begin(facts, { memberId: self.id, clusterId: list.clusterId, origin: "joined" });
}

/**
 * A founder that has lost its data must not start as a new one, because it has voted and acknowledged writes. So it waits until every
 * founder says that it has no data, or until the cluster serves or needs this founder to serve.
 */
function found(facts: Facts): Step {
  const { flags, folder, heard, network, drawn, elapsedMs } = facts;
  const { record } = folder;
  const { directoryId, agreement } = record;
  const self = flags.givenIds?.memberId ?? flags.founders.find(({ name }) => name === flags.name)!.id;
  if (directoryId === undefined)
    return { kind: "write", record: { ...record, directoryId: drawn.directoryId } };
  // Only a directory that the agreement names is filled. So a founder that loses its disk later heals, and never restores again.
  if (agreement?.hasInitialBackup === true)
    return flags.hasInitialBackup === true
      ? { kind: "finish", work: "initial-backup" }
      : refuse(
          "member-identity",
          `Cannot start ${flags.name}: its cluster begins with a backup, which this member has not restored yet. Give it the same ` +
            "--initial-backup as the other initial members. For a cluster without data, stop all of them and empty their directories.",
        );
  if (agreement !== undefined)
    return begin(facts, { memberId: self, clusterId: agreement.clusterId, origin: "founder" });
  // Members that joined later may have the data that the only founder has lost. Their brokers call every second.
  if (flags.founders.length === 1 && elapsedMs < flags.loneWaitMs && network?.brokerCluster === flags.cluster)
    return { kind: "wait", ms: flags.loneWaitMs - elapsedMs };
  if (heard.founders === undefined) return ask({ about: "founders", self });
  let decision = decideFounding({ ...flags, self, directoryId, others: heard.founders });
  const isNew = decision.kind === "begin" && decision.isNew;
  if (decision.kind === "begin" && !isNew) return agree(facts, decision.agreement);
  // The founders that answer may all be empty, while healed ones and those that joined later have the data.
  if (decision.kind !== "wait" || decision.missing.length > 0) {
    if (heard.notices === undefined) return ask({ about: "notices" });
    // A member that was heard a while ago may only be restarting.
    const holders = facts.met.filter((name) => !hasLostData(facts, name));
    const isKnown =
      heard.notices.length > 0 || holders.length > 0 || network?.brokerCluster !== flags.cluster;
    // No founder is asked about its own id. After a swap of volumes, the member with this id may run on another machine.
    const hasLost = heard.notices.some(({ sender }) => sender === self);
    if (decision.kind === "has-run") decision = { ...decision, hasLost: decision.hasLost || hasLost };
    else if (isKnown)
      decision = { kind: "has-run", hasLost, copies: holders.map((name) => ({ name, copy: undefined })) };
  }
  if (decision.kind === "begin") return agree(facts, decision.agreement);
  if (decision.kind === "has-run") return joinAsFounder(facts, self, decision);
  const { missing: members } = decision;
  if (members.length === 0) return { kind: "wait" };
  return {
    kind: "wait",
    text: `waiting for ${members.join(", ")}: a new cluster begins only when every founder has said that it is empty`,
    remedy: { kind: "start-founders", members, mayLeaveOut: flags.givenIds === undefined },
    isUsual: true,
  };
}

/** Whether a founder says that it is empty, or the operator says that it is gone. */
function hasLostData({ flags, heard }: Facts, member: string): boolean {
  return (heard.founders ?? []).some(
    ({ id, name, answer }) => name === member && (answer?.kind === "empty" || flags.without.includes(id)),
  );
}

function agree({ flags, folder: { record } }: Facts, agreement: Agreement): Step {
  // A cluster id that comes from the directories needs no mark.
  const mark = flags.givenIds && lineageMarkOf(agreement.directories);
  const lineage = { clusterId: agreement.clusterId, mark, ancestors: [] };
  return { kind: "write", record: { ...record, agreement, lineage } };
}

/** The cluster has run without this directory. Only its list of members tells whether this founder has run. */
function joinAsFounder(
  facts: Facts,
  memberId: bigint,
  { hasLost, copies }: Extract<FoundingDecision, { kind: "has-run" }>,
): Step {
  const { flags, heard } = facts;
  const where = copies.length === 0 ? "" : `. They are on ${describeCopies(copies)}`;
  const wait: Step = {
    kind: "wait",
    text: `waiting for the cluster to serve: it has run, and this member ${hasLost ? "has lost its data" : "has none of its data"}${where}`,
    remedy: { kind: "restore-majority" },
    isUsual: true,
  };
  // The brokers don't give a raft-node the list of members.
  if (flags.isApart) {
    const hasLeader =
      heard.notices?.some(({ leader }) => leader !== undefined) || copies.some(({ copy }) => copy?.hasLeader);
    if (!hasLeader) return wait;
    // A founder that no agreement names may have been left out, or removed and added again.
    const mayBeNew = !hasLost && flags.givenIds === undefined;
    // A founder that runs, but was slow to answer, may know that this directory is the agreed one.
    const isAnswerLate = heard.founders?.some(
      ({ id, answer }) => answer === undefined && heard.notices?.some(({ sender }) => sender === id),
    );
    if (mayBeNew && isAnswerLate === true) return wait;
    return mayBeNew ? findAddedNode(facts, memberId) : applyOrRefuse(facts, { id: memberId });
  }
  // A founder that has lost its data never votes, even if the majority needs it.
  const list = listOfMembers(
    facts,
    (member) =>
      member.clientUrls.length === 0 && (member.id === memberId ? !hasLost : hasOwnUrls(facts, member)),
  );
  if (list === undefined || "kind" in list) return list ?? wait;
  const founder = list.members.find(({ id }) => id === memberId);
  // The founder may have been removed and added again, which gave it a new id.
  const self = founder ?? list.members.find((member) => hasOwnUrls(facts, member));
  if (self === undefined || self.clientUrls.length > 0 || (founder !== undefined && hasLost))
    return applyOrRefuse(facts, self);
  // This founder has never run, but it starts as a joining member. If two empty members started as founders, they could elect one of
  // themselves, although the third founder has restored data.
  return begin(facts, { memberId: self.id, clusterId: list.clusterId, origin: "joined" });
}

/** @returns `undefined` if no majority confirms a list, and none needs the voter that `isAwaited` selects. */
function listOfMembers(
  { heard }: Facts,
  isAwaited: (member: ListedMember) => boolean,
): MemberList | Step | undefined {
  if (heard.members === undefined) return ask({ about: "members" });
  if (heard.members !== "unconfirmed") return heard.members;
  return heard.reports === undefined
    ? ask({ about: "reports" })
    : reportForAwaitedVoter(heard.reports, isAwaited);
}

/** @param former The member that has run before. `undefined`: the cluster doesn't know this one. */
function applyOrRefuse(facts: Facts, former: Pick<ListedMember, "id"> | undefined): Step {
  const { name, peerUrls, autoHeal, whenEmpty } = facts.flags;
  if (facts.heard.notices === undefined) return ask({ about: "notices" });
  if (autoHeal || isRecovered(facts)) return apply(facts);
  // Only the notices tell a recovered cluster from a forced one. They may have been asked for before the brokers were connected.
  if (facts.heard.notices.length === 0 && facts.network?.brokerCluster !== facts.network?.cluster)
    return { kind: "wait" };
  if (former === undefined) {
    const why =
      whenEmpty === "found" || peerUrls.length === 0
        ? "the cluster runs, and does not know it"
        : `no member has the peer URL ${peerUrls.join()}`;
    return refuse("member-identity", `Cannot start ${name}: ${why}.`, { kind: "add-member", name, peerUrls });
  }
  const remedy: Remedy = { kind: "replace-member", name, peerUrls, id: hexId(former.id) };
  return refuse(
    "member-identity",
    `Cannot start ${name} without data: member ${remedy.id} has run before, and has voted and acknowledged what is now lost.`,
    remedy,
  );
}

function hasOwnUrls({ flags }: Facts, { peerUrls }: ListedMember): boolean {
  return peerUrls.toSorted().join() === listedPeerUrls(flags).toSorted().join();
}

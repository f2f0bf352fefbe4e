/**
 * Decides the next step of a starting member whose folder has been used before.
 *
 * The obvious way is to open the data and take part in Raft. But the data may no longer be fit to vote with: they may be damaged, be a copy
 * of a member that still runs, or belong to a cluster that `quorate recover` has replaced. A single vote with such data can lose
 * acknowledged writes. Deleting doubtful data is no better, because they may be the only copy of such writes.
 *
 * So every doubt is settled before the first vote, and data are never deleted. They are *retired*, which notes in the record that they must
 * not vote again, and later *set aside*, which moves them to another directory. The first of these cases that applies decides:
 *
 * 1. The operator has given `--force-new-cluster` anew: the data become a new cluster (`force`).
 * 2. The data were retired because their cluster was recovered: they are set aside once the new cluster would admit the member (`makeRoom`).
 * 3. The folder is a copy, and its original still runs: the start is refused (`refuseClone`).
 * 4. The member has a new address: it notes the old one, where its original may appear later (`moves.ts`).
 * 5. A peer belongs to a cluster that has replaced this one: the data follow it, are retired, or contest it (`meeting.ts`).
 * 6. The data are damaged or retired, or the log is gone: with `--auto-heal` they are set aside, otherwise the start is refused (`mend`).
 * 7. The member runs. If its folder holds no data any more, it must be admitted under a new id first (`run`).
 *
 * These functions are pure, and each call returns only one step. If they need a fact that is missing, the step is a question, and they are
 * called again with the answer. So case 5 takes several calls: ask for the greetings of the peers, measure the own data, write the
 * retirement. The next call then finds case 2, and so does the next start if the process is killed in between.
 */
import { hexId } from "@quorate/base";
import { apply, askForAdmission, mustApply, requestedRoleOf, isAfterFailover } from "./admission";
import type { Facts, Network } from "./facts";
import { findNetwork } from "./find-network";
import { leaderAmong } from "./leaders";
import { ancestorIn, continuesLog, lineageMarkOf } from "./lineage";
import { goBack, keptOf, mayReplace, meetAtStart, noteLackedWrites } from "./meeting";
import { isCautious, leftUrls, safeUrls, vacatedUrls, withMove, withoutOriginals } from "./moves";
import { refuseOtherCluster } from "./raft-node-ids";
import { lineageOf, NO_RECORD, type FailoverOrder, type Identity, type Retirement } from "./record";
import { keptRevisionsText, remedyText, type Remedy } from "./advice/remedy";
import { ask, connectTo, refuse, type Step } from "./step";
import { successionOf } from "./succession";
import { greeted, metAt, successorsAmong } from "./successors";

/** The brokers find each other within this time, and the source of a recovery leads at once. */
const SOURCE_WAIT_MS = 3000;

/** Decides for a folder in which a member has run. */
export function decideWithData(facts: Facts): Step {
  const { flags, folder } = facts;
  const identity = identityOf(facts);
  if (identity === undefined) return refuseLostLog(facts);
  const { retirement: noted, failoverOrder } = folder.record;
  if (failoverOrder !== undefined) return beginFailover(facts, identity, failoverOrder);
  const retirement = noted?.clusterId === identity.clusterId ? noted : undefined;
  const mayForce = folder.contents === "member" && !isLeftInPlace(facts, identity, retirement);
  if (flags.forceNewCluster && mayForce) return force(facts, identity);
  const misplaced = refuseOtherCluster(facts, identity);
  if (misplaced !== undefined) return misplaced;
  if (retirement?.cause === "replaced") return makeRoom(facts, retirement);
  const moved = withMove(facts, identity);
  return (
    refuseClone(facts, identity) ??
    (moved && { kind: "write", record: moved }) ??
    giveWay(facts, identity) ??
    mend(facts, identity, retirement) ??
    askForPlace(facts, identity) ??
    run(facts, identity)
  );
}

function beginFailover({ folder: { record } }: Facts, identity: Identity, order: FailoverOrder): Step {
  const { clusterId, held: fork, orderedAt: at, abandoned = [] } = order;
  const source = lineageOf(record, identity.clusterId);
  const others = abandoned.map((id) => ({ clusterId: id, ancestors: [] }));
  const succession = successionOf({
    clusterId,
    source,
    fork,
    others,
    at,
    revision: undefined,
    isFailover: true,
  });
  return { kind: "write", record: { ...record, failoverOrder: undefined, succession } };
}

/**
 * A member that has followed a recovery asks to be listed under its own id. If that id was removed, it joins like a member without data.
 *
 * The source may be lost for good. So without a leader the member runs after a while, and `review` lets it ask again. Only a running member
 * shows its data to the next recovery, and meets the cluster that takes the place of its own.
 */
function askForPlace(facts: Facts, identity: Identity): Step | undefined {
  const { mayBeUnlisted, ...record } = facts.folder.record;
  if (mayBeUnlisted !== true) return undefined;
  const { memberId: id, clusterId, peers } = identity;
  const application = { id, clusterId, requestedRole: requestedRoleOf(facts) };
  const verdict = connect(facts, identity) ?? askForAdmission(facts, "verdict", application);
  if (verdict.kind === "granted") return { kind: "write", record };
  const isLeaderless = "why" in leaderAmong(facts.heard.notices ?? [], lineageOf(record, clusterId));
  if (verdict.kind === "wait" && isLeaderless && facts.elapsedMs >= SOURCE_WAIT_MS) return undefined;
  if (verdict.kind !== "refused" && verdict.kind !== "expired") return verdict;
  const rejoin = [...peers, ...(record.formerPeers ?? [])];
  return { kind: "write", record: { ...record, retirement: { cause: "replaced", clusterId }, rejoin } };
}

/** Sets the data of a replaced cluster aside. They stay in place until the new cluster would admit this member, because it may be lost too. */
function makeRoom(facts: Facts, retirement: Retirement): Step {
  const { kept } = retirement;
  const application = { id: facts.drawn.memberId, requestedRole: requestedRoleOf(facts) };
  // The search for the new cluster goes by what will be left of the record.
  const { folder } = facts;
  const { rejoin = [], cancelled } = folder.record;
  const search = findNetwork({
    ...facts,
    folder: { ...folder, record: { ...NO_RECORD, rejoin, cancelled } },
  });
  if (search?.kind === "write")
    return {
      ...search,
      record: { ...folder.record, rejoin: search.record.rejoin, cancelled: search.record.cancelled },
    };
  const verdict = search ?? askForAdmission(facts, "trial", application);
  if (verdict.kind === "refused" || verdict.kind === "expired")
    return refuse(
      "member-identity",
      `Cannot join the recovered cluster: ${verdict.why}. The former data are kept. To join as a new member, move its data directory away first.`,
    );
  if (verdict.kind !== "granted") return verdict;
  const lacked = noteLackedWrites(facts, retirement);
  if (lacked !== undefined) return lacked;
  const loss = kept && ` They hold ${keptRevisionsText(kept)}, which the new cluster may lack`;
  const cause =
    cancelled === undefined
      ? `${isAfterFailover(facts) ? "a failover" : "quorate recover"} has replaced this member's cluster`
      : "the recovery that this member has followed is cancelled";
  const note = `${cause}, so it sets its data aside and joins the ${cancelled ? "former" : "new"} one.${loss ?? ""}`;
  return { kind: "set-aside", part: "member", note };
}

/**
 * Returns who this member is, which its record says. Ids in the flags of a raft-node count instead, and are checked when its data are
 * opened. Only an id that healing has granted overrides the flag.
 */
function identityOf({ flags, folder }: Facts): Identity | undefined {
  const { identity, admission } = folder.record;
  const { givenIds, name, cluster } = flags;
  if (givenIds === undefined) return identity;
  const own = { ...givenIds, name, cluster, hasRun: true, peers: [] };
  if (admission?.isGranted === true) return { ...own, memberId: admission.memberId, origin: "joined" };
  return { ...own, origin: flags.whenEmpty === "added" ? "joined" : "founder" };
}

/**
 * Whether `--force-new-cluster` is only left over from an earlier start, and must be ignored. A member can't tell a lost majority from one
 * that starts slowly. So the flag works only if the last start didn't have it, or if it comes with a new token.
 */
function isLeftInPlace(
  { flags, folder }: Facts,
  identity: Identity,
  retirement: Retirement | undefined,
): boolean {
  const { successor } = folder.record;
  // The flags of a raft-node name the new cluster. If its data were retired in that cluster, or a recovery has replaced it,
  // it has been forced before.
  if (flags.givenIds !== undefined)
    return (
      retirement !== undefined || (successor !== undefined && ancestorIn(successor, identity) !== undefined)
    );
  const { forced, clusterId, cluster } = identity;
  return forced?.clusterId === clusterId && [undefined, forced.token, cluster].includes(flags.givenCluster);
}

function force(facts: Facts, identity: Identity): Step {
  const { flags, folder, heard, drawn } = facts;
  const { record } = folder;
  if (folder.fence !== undefined)
    return refuse(
      "fenced",
      `Cannot start: --force-new-cluster can't use damaged data. Leave the flag out. ${folder.fence.explanation}`,
    );
  // A raft-node gets the new id by a flag, and its log knows whether the work is done.
  if (flags.givenIds !== undefined) {
    const { clusterId, memberId } = identity;
    // If the flags stay and an older disk comes back, it is forced to the same cluster id again. A random mark tells the two clusters
    // apart.
    const mark = lineageMarkOf(new Map([[memberId, drawn.directoryId]]));
    const isDue = (folder.anchor?.clusterId ?? clusterId) !== clusterId;
    const lineage = isDue ? { clusterId, mark, ancestors: [] } : lineageOf(record, clusterId);
    return { kind: "run", identity, lineage, data: "force", warnings: [] };
  }
  const cluster = flags.givenCluster ?? identity.cluster;
  const keepsName = cluster === identity.cluster;
  const clusterId = identity.forced?.clusterId ?? identity.clusterId;
  // The new id is on disk before the raft-node writes it into the log.
  if (clusterId === identity.clusterId) {
    if (keepsName && heard.voters === undefined) return ask({ about: "voters" });
    const forcedFrom = keepsName ? { clusterId, voters: heard.voters! } : undefined;
    const drawnId = keepsName ? drawn.clusterId.separated : drawn.clusterId.renamed;
    const forced = { clusterId: drawnId, token: flags.givenCluster };
    // The members from before a recovery can't follow a forced cluster with their data, which may also end before that fork.
    const ancestors = lineageOf(record, identity.clusterId).ancestors.map((one) => ({
      ...{ clusterId: one.clusterId, mark: one.mark, replacedAt: one.replacedAt },
      fork: continuesLog(one) ? undefined : one.fork,
    }));
    const lineage = { clusterId: drawnId, ancestors };
    return {
      kind: "write",
      record: { ...record, identity: { ...identity, forced }, lineage, formerPeers: [], forcedFrom },
    };
  }
  const forced = {
    ...identity,
    cluster,
    clusterId,
    peers: [],
    forced: { clusterId, token: flags.givenCluster },
  };
  const lineage = lineageOf(record, clusterId);
  return (
    connectTo(networkOf(facts, forced), facts.network) ?? {
      kind: "run",
      identity: forced,
      lineage,
      data: "force",
      warnings: [],
    }
  );
}

/**
 * Protects data that were just taken over from etcd against being retired. A recovered cluster that knew its ancestor only from a backup
 * claims to replace every cluster with that id, and etcd's restore brings that id back. But these data are here on purpose. So the record
 * notes the rivalry, and only a person may end one of the two clusters.
 */
export function noteRival({ flags, folder: { record }, heard }: Facts): Step | undefined {
  const { identity } = record;
  if (!flags.hasOwnBroker || identity === undefined || record.rivalId === identity.clusterId)
    return undefined;
  if (heard.greetings === undefined)
    return ask({ about: "greetings", urls: identity.peers, purpose: "check" });
  const hasRival = successorsAmong(metAt(heard.greetings), lineageOf(record, identity.clusterId)).length > 0;
  return hasRival ? { kind: "write", record: { ...record, rivalId: identity.clusterId } } : undefined;
}

/**
 * A copy of a folder must not start while its original runs: the others would take it for a later start, and the original would retire.
 * Two brokers of one name don't connect, so only a call at the original's address finds it.
 */
function refuseClone(facts: Facts, identity: Identity): Step | undefined {
  const { flags, folder, heard, network } = facts;
  // A copy under another name is found later, when it claims its member id. A copy of a cluster's only member has no peers that could make
  // the original retire.
  const isHarmful = flags.hasOwnBroker && flags.name === identity.name && identity.peers.length > 0;
  if (!isHarmful || network !== undefined) return undefined;
  const own = [...flags.peerUrls, ...(folder.record.peerUrls ?? [])];
  if (heard.greetings === undefined)
    return ask({
      about: "greetings",
      urls: [...own, ...knownUrls(facts, identity)],
      purpose: "start",
      waitsFor: own,
    });
  const brokers = flags.brokersOf(identity.cluster, identity.clusterId);
  const original = greeted(heard.greetings).find(
    ({ url, name, brokerCluster }) =>
      own.includes(url) && name === identity.name && brokerCluster === brokers,
  );
  return (
    original &&
    refuse(
      "member-claimed",
      `Member ${identity.name} is already running at ${original.url}, and ${folder.path} is a copy of its data. If this process is meant ` +
        "to take its place, stop that one first. For one more member, start with an empty directory and another --name. " +
        remedyText({ kind: "separate-copy" }),
    )
  );
}

function knownUrls({ flags, folder: { record } }: Facts, { peers }: Identity): string[] {
  return [...peers, ...flags.givenPeers, ...(record.formerPeers ?? []), ...vacatedUrls(record)];
}

/** Looks for a cluster that has replaced this member's. This comes before the first vote. */
function giveWay(facts: Facts, identity: Identity): Step | undefined {
  const { flags, folder, heard } = facts;
  const { successor, rivalId } = folder.record;
  const own = lineageOf(folder.record, identity.clusterId);
  const back = goBack(facts, own);
  if (back !== undefined) return back;
  if (!flags.hasOwnBroker)
    return successor && meetAtStart(facts, own, successorsAmong([{ url: "", lineage: successor }], own));
  if (heard.greetings === undefined)
    return ask({ about: "greetings", urls: knownUrls(facts, identity), purpose: "check" });
  const successors = successorsAmong(metAt(withoutOriginals(heard.greetings, folder.record)), own);
  return meetAtStart(
    facts,
    own,
    successors.filter((one) => mayReplace(one, rivalId === own.clusterId)),
  );
}

/** Sets unusable data aside. A log stays in place until the leader would admit this member again: a cluster without a majority may need it. */
function mend(facts: Facts, identity: Identity, retirement: Retirement | undefined): Step | undefined {
  const { flags, folder, heard } = facts;
  const { fence, record } = folder;
  const isLogLost = folder.contents === "log-lost";
  if (fence === undefined && retirement === undefined && !isLogLost) return undefined;
  if (retirement !== undefined && heard.copy === undefined)
    return ask({ about: "copy", fromIndex: retirement.fromIndex });
  const copy = heard.copy === "unreadable" ? undefined : heard.copy;
  const hasOwnWrites =
    retirement?.cause === "diverged" || (heard.trial?.kind === "granted" && heard.trial.lacksEntry === true);
  if (hasOwnWrites && retirement !== undefined && retirement.kept === undefined) {
    const kept = keptOf(heard.copy!, copy?.fromRevision);
    return { kind: "write", record: { ...record, retirement: { ...retirement, kept } } };
  }
  const why = retirement === undefined ? (fence?.why ?? "its log is gone") : retirementText(retirement);
  if (!flags.autoHeal || fence?.isOnlyCopy === true) {
    if (fence !== undefined) return refuse("fenced", `Cannot start: ${fence.explanation}`);
    return retirement === undefined
      ? refuseLostLog(facts, identity)
      : refuseRetired(facts, identity, retirement);
  }
  const part = fence?.part === "state" && !isLogLost && retirement === undefined ? "state" : "log";
  if (heard.room === undefined) return ask({ about: "room", part });
  const { hindrance } = heard.room;
  if (hindrance !== undefined) return { kind: "wait", text: `healing waits: ${hindrance}`, ms: 2000 };
  if (part === "state")
    return {
      kind: "set-aside",
      part,
      note: `healing: the damaged state is set aside, and is fetched again: ${why}`,
    };

  const formerId = fence === undefined ? retirement && identity.memberId : fence.memberId;
  const application = {
    id: facts.drawn.memberId,
    requestedRole: flags.requestedRole,
    formerId,
    clusterId: identity.clusterId,
    committed: copy?.committed,
  };
  const connection = connect(facts, identity);
  const verdict = connection ?? askForAdmission(facts, "trial", application);
  if (verdict.kind === "wait" && "text" in verdict)
    return { ...verdict, text: `${verdict.text}. This member can't go on with its data: ${why}` };
  // The explanation of a fence advises healing, which the leader has just refused. So only the leader's reason is given.
  if (verdict.kind === "refused" || verdict.kind === "expired")
    return refuse(
      "fenced",
      `Cannot heal: ${verdict.why}. Its data are kept: ${why}. Keep this directory until the cluster is whole: it may hold the only copy of the newest writes.`,
    );
  if (verdict.kind !== "granted") return verdict;
  // The record stays when the data are set aside. `hasRun` tells later starts that the empty folder means lost data.
  // The note of a move goes with the data, so the addresses that it forbids must go too.
  const peers = identity.peers.filter((url) => facts.network?.avoided?.includes(url) !== true);
  if (flags.givenIds === undefined && (!identity.hasRun || peers.length < identity.peers.length))
    return { kind: "write", record: { ...record, identity: { ...identity, hasRun: true, peers } } };
  return { kind: "set-aside", part: "data", note: `healing: the old data are set aside: ${why}` };
}

function run(facts: Facts, identity: Identity): Step {
  const { flags, folder } = facts;
  const connection = connect(facts, identity);
  if (folder.contents !== "member") {
    if (mustApply(facts) || (flags.autoHeal && identity.peers.length > 0))
      return connection ?? apply(facts, identity.clusterId);
    return refuse(
      "member-identity",
      `Cannot start ${flags.name} as a member of an existing cluster: ${folder.path} is empty. A member that lost its directory must not come back under its id.`,
      replacementOf(facts, identity),
    );
  }
  const warnings = [];
  if (flags.forceNewCluster)
    warnings.push(
      "--force-new-cluster has no effect: the last start had it, too. It works again after a start without it",
    );
  const ifCopied = `If these data are a copy, it still has the ids of its original. ${remedyText({ kind: "separate-copy" })}`;
  const left = leftUrls(facts, identity);
  const hasOtherToken = (flags.givenCluster ?? identity.cluster) !== identity.cluster;
  if (left.length > 0) warnings.push(`these data last ran at another address, ${left.join()}. ${ifCopied}`);
  if (hasOtherToken)
    warnings.push(
      `--initial-cluster-token has no effect: the cluster has its name already, ${identity.cluster}` +
        (left.length > 0 ? "" : `. ${ifCopied}`),
    );
  const forced = flags.forceNewCluster
    ? { clusterId: identity.clusterId, token: flags.givenCluster }
    : undefined;
  const lineage = lineageOf(folder.record, identity.clusterId);
  return connection ?? { kind: "run", identity: { ...identity, forced }, lineage, data: "open", warnings };
}

/** The peers of a cautious member may answer only later, while it waits for a healing. */
function connect(facts: Facts, identity: Identity): Step | undefined {
  const wanted = networkOf(facts, identity);
  const hasGained = facts.network?.avoided?.some(
    (url) => wanted.avoided?.includes(url) === false && wanted.peers.includes(url),
  );
  return connectTo(wanted, hasGained === true ? undefined : facts.network);
}

function networkOf({ flags, folder: { record }, heard }: Facts, identity: Identity): Network {
  const { cluster, clusterId } = identity;
  const brokerCluster = flags.brokersOf(cluster, clusterId);
  const peers = [...identity.peers, ...(record.formerPeers ?? [])];
  const network = { cluster, brokerCluster, ancestors: lineageOf(record, clusterId).ancestors, peers };
  if (!isCautious(record)) return network;
  const safe = safeUrls(identity.peers, heard.greetings ?? [], record, brokerCluster);
  return { ...network, avoided: [...peers, ...vacatedUrls(record)].filter((url) => !safe.includes(url)) };
}

/** Says why the data are retired, as a part of a sentence. */
export function retirementText({ cause, kept }: Retirement): string {
  if (cause === "removed" && kept === undefined)
    return "the cluster went on without this member, and has removed its id";
  if (cause === "rolled-back" && kept === undefined)
    return "another member knows a later start of this member. So its disk has gone back in time, or a copy of it has run";
  const writes = kept === undefined ? "writes" : keptRevisionsText(kept);
  return `it holds ${writes}, which the cluster had acknowledged and now lacks. The disk of another member may have gone back in time`;
}

function refuseRetired(facts: Facts, identity: Identity, retirement: Retirement): Step {
  const { name } = facts.flags;
  const { path } = facts.folder;
  const reading = retirement.kept && ` ${remedyText({ kind: "read-kept-writes", path })}`;
  return refuse(
    "fenced",
    `Cannot start ${name}: ${retirementText(retirement)}. Its data are kept as they are.${reading ?? ""} It must not come back under its id. ` +
      "If the majority is lost for good, use `quorate recover`. The following advice needs a majority.",
    replacementOf(facts, identity),
  );
}

function refuseLostLog(facts: Facts, identity?: Identity): Step {
  return refuse(
    "member-identity",
    `Cannot start ${facts.flags.name}: ${facts.folder.path} belongs to a member, but its log in raft/ is gone. Keep what is left: if no ` +
      "other member has the data, it may be the only copy. It must not come back under its id.",
    identity && replacementOf(facts, identity),
  );
}

function replacementOf({ flags: { name, peerUrls } }: Facts, { memberId }: Identity): Remedy {
  return { kind: "replace-member", name, peerUrls, id: hexId(memberId) };
}

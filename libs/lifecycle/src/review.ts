import { includesMajority, isMajority } from "@quorate/quorum";
import { describeCopies, type AskedFounder, type FoundCopy } from "./decide-founding";
import type { BrokerName, Notice } from "./facts";
import { ancestorIn, continuesLog, isSameCluster, supersedes, type Lineage } from "./lineage";
import { mayReplace, meetAsPredecessor, meetAsSuccessor } from "./meeting";
import { isOfCluster } from "./leaders";
import { isCautious, originalAmong, safeUrls, stillVacated, vacatedUrls, withoutOriginals } from "./moves";
import type { OtherCluster } from "./advice/remedy";
import { splitOf, type Agreement, type MemberRecord } from "./record";
import type { Review, RunningFacts } from "./running-facts";
import { refuse, type Refusal } from "./step";
import { greeted, metAt, successorsAmong } from "./successors";

/**
 * A member of a replaced cluster stops within this time once it meets the successor. Brokers of another cluster are reported only if they
 * are met for longer.
 */
const GIVE_WAY_MS = 8000;

/** Returns what a running member must do about the clusters that it meets, and what it must report. */
export function review(facts: RunningFacts): Review {
  const { record, lineage, heard } = facts;
  if (facts.hasOrder === true) return { step: { kind: "restart" } };
  const brokers = facts.flags.brokersOf(facts.cluster, lineage.clusterId);
  const { greetings = [], notices = [] } = heard;
  const calls = isCautious(record) && { calls: safeUrls(listedUrls(facts), greetings, record, brokers) };
  const others = facts.flags.hasOwnBroker
    ? metAt(withoutOriginals(greetings, record))
    : notices.flatMap((notice) => (notice.lineage ? { url: notice.name, lineage: notice.lineage } : []));
  const successors = successorsAmong(others, lineage);
  const replacing = successors.filter((one) => mayReplace(one, record.rivalId === lineage.clusterId));
  const fellows = fellowNotices(facts);
  const meeting = meetAsPredecessor(facts, replacing, fellows) ?? meetAsSuccessor(facts, fellows);
  if (meeting !== undefined) return { ...meeting, ...calls };
  // A leader that doesn't list this member never calls it, so the next start must ask for a place.
  if (
    record.mayBeUnlisted === true &&
    !facts.own.hasLeader &&
    fellows.some(({ sender, leader }) => sender === leader)
  )
    return { step: { kind: "restart" } };
  if (successors[0] !== undefined) {
    const otherCluster = { url: successors[0].url, isSuccessor: true };
    return { otherCluster, rival: otherCluster, ...calls };
  }
  const separated = behindOtherBrokers(facts) ?? twinOf(facts, brokers);
  const met = onOwnBrokers(facts) ?? (facts.metMs >= GIVE_WAY_MS ? separated : undefined);
  const rival = met?.mayBeIdle === true ? undefined : met;
  const isPast = facts.own.hasLeader && (record.proposals ?? record.mayBeUnlisted) !== undefined;
  const changes = {
    ...returnedPeers(facts),
    ...endedMoves(facts),
    ...(isPast && { proposals: undefined, mayBeUnlisted: undefined }),
  };
  return {
    step: superseded(facts) ?? (Object.keys(changes).length > 0 ? { kind: "change", changes } : undefined),
    // The other cluster calls only the addresses that it knows, so a member that has joined later doesn't meet it.
    otherCluster: rival ?? fellows.find((notice) => notice.rival)?.rival ?? met,
    meetsOtherBrokers: separated !== undefined,
    rival,
    ...calls,
  };
}

/** Whether a member of the cluster that this one has replaced runs, and may have served on. */
export function hearsPredecessor({ flags, cluster, lineage, heard }: RunningFacts): boolean {
  const [source] = lineage.ancestors;
  if (source === undefined) return false;
  return flags.hasOwnBroker
    ? greeted(heard.greetings ?? []).some(
        (one) => one.brokerCluster === flags.brokersOf(cluster, source.clusterId),
      )
    : (heard.notices ?? []).some(
        (one) => one.leader !== undefined && one.lineage?.clusterId === source.clusterId,
      );
}

/** Returns the peer URLs at which a running member listens for other clusters. */
export function watchedUrls(facts: Pick<RunningFacts, "record" | "members">): string[] {
  const { record } = facts;
  const { formerPeers = [], forcedFrom } = record;
  return [
    ...listedUrls(facts),
    ...formerPeers,
    ...(splitOf(record, record.identity?.clusterId ?? 0n) ? (record.predecessorPeers ?? []) : []),
    ...vacatedUrls(record),
    ...(forcedFrom?.voters.flatMap(({ peerUrls }) => peerUrls) ?? []),
  ];
}

/** Returns the peer URLs that the other members of this cluster advertise in their notices. */
export function fellowUrls(facts: RunningFacts): string[] {
  return fellowNotices(facts).flatMap(({ peerUrls = [] }) => peerUrls);
}

/** A member that has just joined knows no members yet. */
function listedUrls({ record, members }: Pick<RunningFacts, "record" | "members">): string[] {
  const listed = members.flatMap(({ peerUrls }) => peerUrls);
  return listed.length > 0 ? listed : [...(record.identity?.peers ?? []), ...(record.rejoin ?? [])];
}

function fellowNotices({ heard: { notices = [] }, lineage, memberId }: RunningFacts): Notice[] {
  return notices.filter((notice) => notice.sender !== memberId && isOfCluster(notice, lineage));
}

/** The broker calls members by itself, and must stop calling one that is removed later. */
function returnedPeers({ record, members }: RunningFacts): Partial<MemberRecord> | undefined {
  const formerPeers = record.formerPeers?.filter(
    (url) => !members.some(({ peerUrls }) => peerUrls.includes(url)),
  );
  return formerPeers?.length === record.formerPeers?.length ? undefined : { formerPeers };
}

function endedMoves(facts: RunningFacts): Partial<MemberRecord> | undefined {
  const { record, heard } = facts;
  if (!isCautious(record)) return undefined;
  const places = { ...facts, notices: fellowNotices(facts), greetings: heard.greetings ?? [] };
  const vacated = stillVacated(record.vacated!, places);
  return vacatedUrls({ vacated }).join() === vacatedUrls(record).join() ? undefined : { vacated };
}

/** A cluster and its copy have other addresses and share no broker, so neither disturbs the other's clients. */
function twinOf({ record, heard, isCalledByCopy }: RunningFacts, brokers: string): OtherCluster | undefined {
  const original = originalAmong(heard.greetings ?? [], record, brokers);
  const twin = { isSuccessor: false, isUnrelated: true, mayBeIdle: true };
  if (original !== undefined) return { ...twin, url: original.url, twin: "original" };
  return isCalledByCopy === true ? { ...twin, url: "an unknown address", twin: "copy" } : undefined;
}

function onOwnBrokers({ heard: { notices = [] }, lineage }: RunningFacts): OtherCluster | undefined {
  const others = notices.filter(
    (notice) => !isOfCluster(notice, lineage) && !supersedes(lineage, notice.lineage!),
  );
  const led = others.find(({ leader }) => leader !== undefined);
  const other = led ?? others[0];
  return other && { url: other.name, isSuccessor: false, isUnrelated: true, mayBeIdle: led === undefined };
}

/** Brokers of two clusters don't connect, so the other cluster can't say whether it has a leader. */
function behindOtherBrokers(facts: RunningFacts): OtherCluster | undefined {
  const { flags, cluster, lineage, record, heard } = facts;
  const brokersOf = ({ clusterId }: { readonly clusterId: bigint }): string =>
    flags.brokersOf(cluster, clusterId);
  const callers = (heard.callers ?? []).map((name) => ({
    ...name,
    url: `the brokers ${name.brokerCluster}`,
  }));
  const isOther = (one: BrokerName): boolean =>
    one.cluster === cluster && one.brokerCluster !== brokersOf(lineage);
  const running = greeted(withoutOriginals(heard.greetings ?? [], record)).filter(isOther);
  const other = running[0] ?? callers.find(isOther);
  if (other === undefined) return undefined;
  const former = lineage.ancestors.find((ancestor) => brokersOf(ancestor) === other.brokerCluster);
  // A predecessor sends its claim only to the members that it knows. One that has joined later sees them answer with the claim "used",
  // which stops the predecessor.
  const isStopped = fellowNotices(facts).some(
    ({ claim }) => claim?.kind === "used" && brokersOf({ clusterId: claim.about }) === other.brokerCluster,
  );
  // The operator has chosen already. So this cluster stays ready while the other one gives way, or says why it doesn't.
  if (isStopped || (former !== undefined && continuesLog(former)))
    return { url: other.url, isSuccessor: false, mayBeIdle: true };
  const isFormer = former !== undefined;
  // Guesses whether the other cluster has a leader. A replaced cluster that still runs has had one, or its members would have joined the
  // successor. A forced or recovered cluster begins with one. But the members that a forced cluster has left behind have a leader only if
  // they are a majority.
  const { forcedFrom } = record;
  const voters = forcedFrom?.voters.map(({ name }) => name) ?? [];
  const names = new Set(running.map(({ name }) => name));
  const knowsVoters = voters.length > 0 && other.brokerCluster === brokersOf(forcedFrom!);
  const areMajority = knowsVoters
    ? includesMajority(voters, (name) => names.has(name))
    : isMajority(names.size, Math.max(3, flags.founders.length));
  // A recovered cluster that doesn't name a restored one is older than the restore, so its members were left behind too.
  const precedesRestore = lineage.restoredIndex !== undefined && (running[0]?.ancestors.length ?? 0) > 0;
  const mayBeIdle =
    !isFormer && (knowsVoters || other.brokerCluster === cluster || precedesRestore) && !areMajority;
  return { url: other.url, isSuccessor: false, isUnrelated: !isFormer, mayBeIdle };
}

/** Most other voters have begun another cluster, so this member's own will never have a majority again. */
function superseded(facts: RunningFacts): Refusal | undefined {
  const { flags, cluster, own, heard } = facts;
  const voters = 1 + (heard.founders?.length ?? 0);
  const { inOtherCluster } = sortVoters(facts);
  if (isMajority(voters - inOtherCluster.length, voters)) return undefined;
  return refuse(
    "member-identity",
    `${describeCopies(inOtherCluster)} began another cluster named ${cluster}, without the data of ` +
      `${describeCopies([{ name: flags.name, copy: own }])}. These data are kept, and may be the only copy.`,
    { kind: "choose-data" },
  );
}

/** The other voters, by what they have answered. */
export interface SortedVoters {
  readonly copies: readonly FoundCopy[];
  /** They belong to a cluster of the same name that began without this member's data. */
  readonly inOtherCluster: readonly FoundCopy[];
  /** They have lost their disks, and wait. */
  readonly empty: readonly string[];
  readonly silent: readonly string[];
}

export function sortVoters({ heard: { founders = [] }, lineage, record }: RunningFacts): SortedVoters {
  const begun = founders.flatMap(({ id, name, answer }) =>
    answer?.kind === "begun"
      ? [{ name, copy: answer.copy, isOther: isOfAnother({ id, ...answer }, lineage, record.agreement) }]
      : [],
  );
  const named = (kind: "empty" | undefined): string[] =>
    founders.flatMap(({ name, answer }) => (answer?.kind === kind ? [name] : [])).sort();
  return {
    copies: begun.filter(({ isOther }) => !isOther),
    inOtherCluster: begun.filter(({ isOther }) => isOther),
    empty: named("empty"),
    silent: named(undefined),
  };
}

function isOfAnother(
  {
    id,
    copy,
    agreement: theirs,
  }: Extract<AskedFounder["answer"], { kind: "begun" }> & { readonly id: bigint },
  lineage: Lineage,
  agreement: Agreement | undefined,
): boolean {
  // A founder that still restores the initial backup knows only the agreement, whose id is not that of the restored cluster.
  const clusterIdentity = copy ?? (theirs?.clusterId === agreement?.clusterId ? undefined : theirs);
  // A state from before a recovery still lists the former voters, and it is they who must give way.
  if (clusterIdentity !== undefined && ancestorIn(lineage, clusterIdentity) !== undefined) return false;
  if (clusterIdentity !== undefined && !isSameCluster(clusterIdentity, lineage)) return true;
  // Earlier builds have no marks.
  const [then, now] = [agreement, theirs].map((founding) => founding?.directories.get(id));
  return then !== undefined && now !== undefined && then !== now;
}

import { isMajority } from "@quorate/quorum";
import { describeCopies, type AskedFounder, type CopyStatus, type FoundCopy } from "./decide-founding";
import type { Answers, BrokerName, Flags } from "./facts";
import { isSameCluster, type Lineage } from "./lineage";
import { isOfCluster } from "./leaders";
import type { OtherCluster } from "./remedy";
import type { Agreement, MemberRecord } from "./record";
import { refuse, type Refusal } from "./step";
import { greeted, successorsAmong } from "./successors";

/** What a running member knows about itself and its surroundings. */
export interface RunningFacts {
  readonly flags: Flags;
  readonly record: MemberRecord;
  /** `quorate recover` has left an order in the folder. */
  readonly hasOrder?: boolean;
  /** The name of its cluster. */
  readonly cluster: string;
  readonly lineage: Lineage;
  readonly own: CopyStatus;
  /** The peer URLs of the members, as this one has applied them. */
  readonly peerUrls: readonly string[];
  /** `founders` has the answers of the other voters. They are asked only while this member has no leader. */
  readonly heard: Partial<Pick<Answers, "founders" | "notices" | "greetings" | "callers">>;
  /** For how many milliseconds the reviews have said `meetsOtherBrokers`. */
  readonly metMs: number;
}

export interface Review {
  /** "restart": the next start decides anew. */
  readonly step?:
    | { readonly kind: "restart" }
    | { readonly kind: "change"; readonly changes: Partial<MemberRecord> }
    | Refusal
    | undefined;
  readonly otherCluster?: OtherCluster | undefined;
  /** A broker with the name of this cluster belongs to another one. */
  readonly meetsOtherBrokers?: boolean;
}

/**
 * A member of a replaced cluster stops within this time once it meets the successor. Brokers of another cluster are reported only if they
 * are met for longer.
 */
const GIVE_WAY_MS = 8000;

/** Returns what a running member must do about the clusters that it meets, and what it must report. */
export function review(facts: RunningFacts): Review {
  const { record, lineage, own, heard, peerUrls } = facts;
  if (facts.hasOrder === true) return { step: { kind: "restart" } };
  const [successor] = successorsAmong(heard.greetings ?? [], lineage);
  if (successor !== undefined) {
    const otherCluster = { url: successor.url, isSuccessor: true };
    if (record.rivalId === lineage.clusterId) return { otherCluster };
    // `quorate recover` has replaced this cluster. A member without a leader restarts, and then joins the successor. But a cluster with a
    // leader still acknowledges writes, which would be lost that way. Only a person may decide that.
    const changes = { rivalId: lineage.clusterId };
    return own.hasLeader
      ? { otherCluster, step: { kind: "change", changes } }
      : { step: { kind: "restart" } };
  }
  const separated = behindOtherBrokers(facts);
  // The broker calls members by itself, and must stop calling one that is removed later.
  const formerPeers = record.formerPeers?.filter((url) => !peerUrls.includes(url));
  const hasReturned = formerPeers?.length !== record.formerPeers?.length;
  return {
    step: superseded(facts) ?? (hasReturned ? { kind: "change", changes: { formerPeers } } : undefined),
    otherCluster: onOwnBrokers(facts) ?? (facts.metMs >= GIVE_WAY_MS ? separated : undefined),
    meetsOtherBrokers: separated !== undefined,
  };
}

function onOwnBrokers({ heard: { notices = [] }, lineage }: RunningFacts): OtherCluster | undefined {
  const others = notices.filter((notice) => !isOfCluster(notice, lineage));
  const led = others.find(({ leader }) => leader !== undefined);
  const other = led ?? others[0];
  return other && { url: other.name, isSuccessor: false, isUnrelated: true, mayBeIdle: led === undefined };
}

/** Brokers of two clusters don't connect, so the other cluster can't say whether it has a leader. */
function behindOtherBrokers({ flags, cluster, lineage, heard }: RunningFacts): OtherCluster | undefined {
  const brokersOf = ({ clusterId }: { readonly clusterId: bigint }): string =>
    flags.brokersOf(cluster, clusterId);
  const callers = (heard.callers ?? []).map((name) => ({
    ...name,
    url: `the brokers ${name.brokerCluster}`,
  }));
  const isOther = (one: BrokerName): boolean =>
    one.cluster === cluster && one.brokerCluster !== brokersOf(lineage);
  const running = greeted(heard.greetings ?? []).filter(isOther);
  const other = running[0] ?? callers.find(isOther);
  if (other === undefined) return undefined;
  const isFormer = lineage.ancestors.some((ancestor) => brokersOf(ancestor) === other.brokerCluster);
  // Guesses whether the other cluster has a leader. A replaced cluster that still runs has had one, or its members would have joined the
  // successor. A forced or recovered cluster begins with one. But the members that a forced cluster has left behind have a leader only if
  // they are a majority.
  const areMajority = isMajority(
    new Set(running.map(({ name }) => name)).size,
    Math.max(3, flags.founders.length),
  );
  const mayBeIdle = !isFormer && other.brokerCluster === cluster && !areMajority;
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
  if (clusterIdentity !== undefined && !isSameCluster(clusterIdentity, lineage)) return true;
  // Earlier builds have no marks.
  const [then, now] = [agreement, theirs].map((founding) => founding?.directories.get(id));
  return then !== undefined && now !== undefined && then !== now;
}

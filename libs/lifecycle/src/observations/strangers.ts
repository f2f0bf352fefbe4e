import { continuesLog, supersedes } from "@quorate/lineage";
import { includesMajority, isMajority } from "@quorate/quorum";
import type { BrokerName, Greeting, RunningFacts } from "../facts";
import { findOriginal, greeted, withoutOriginals } from "./greetings";
import { isOfCluster } from "./leaders";
import { peerNotices } from "./peers";

/** Another cluster of the same name that is no successor of this one. `where` is the peer URL or the name of one of its members. */
export type Stranger =
  /** A cluster that this one has replaced. If it `yields`, it will join this one or be fenced. Otherwise it has served on. */
  | { readonly kind: "predecessor"; readonly where: string; readonly yields: boolean }
  /** Neither cluster has replaced the other. That includes the members that `--force-new-cluster` or a restore has left behind. */
  | { readonly kind: "unrelated"; readonly where: string; readonly mayHaveLeader: boolean }
  /** This cluster runs on a clone of that one's data. */
  | { readonly kind: "original"; readonly where: string }
  | { readonly kind: "clone" };

/** Returns a cluster whose leader notices arrive here. */
export function strangerOnSameBrokers({
  heard: { notices = [] },
  lineage,
}: RunningFacts): Stranger | undefined {
  const others = notices.filter(
    (notice) => !isOfCluster(notice, lineage) && !supersedes(lineage, notice.lineage!),
  );
  const led = others.find(({ leader }) => leader !== undefined);
  const other = led ?? others[0];
  return other && { kind: "unrelated", where: other.name, mayHaveLeader: led !== undefined };
}

/** Returns a cluster whose brokers aren't connected to this member's. */
export function strangerOnOtherBrokers(facts: RunningFacts): Stranger | undefined {
  const { flags, cluster, lineage, record, heard } = facts;
  const ownBrokers = flags.brokersOf(cluster, lineage.clusterId);
  const isOther = (one: BrokerName): boolean => one.cluster === cluster && one.brokerCluster !== ownBrokers;
  const greetings = greeted(heard.greetings);
  const running = withoutOriginals(greetings, record.addresses).filter(isOther);
  const caller = heard.callers?.find(isOther);
  if (running[0] !== undefined) return identify(facts, running[0], running[0].url, running);
  if (caller !== undefined)
    return identify(facts, caller, `the brokers named ${caller.brokerCluster}`, running);
  const original = findOriginal(greetings, record.addresses, ownBrokers);
  if (original !== undefined) return { kind: "original", where: original };
  return facts.isCalledByClone === true ? { kind: "clone" } : undefined;
}

/** @param running The members of other clusters that answer at known addresses. */
function identify(
  facts: RunningFacts,
  name: BrokerName,
  where: string,
  running: readonly Greeting[],
): Stranger {
  const { flags, cluster, lineage, record } = facts;
  const isThatCluster = (clusterId: bigint): boolean =>
    flags.brokersOf(cluster, clusterId) === name.brokerCluster;
  // A predecessor reports only to the members that it knows. One that has joined later learns of it from a peer's response.
  const isAnswered = peerNotices(facts).some(
    ({ sideReport }) => sideReport?.state === "used" && isThatCluster(sideReport.about),
  );
  if (isAnswered) return { kind: "predecessor", where, yields: true };
  const ancestor = lineage.ancestors.find(({ clusterId }) => isThatCluster(clusterId));
  if (ancestor !== undefined) return { kind: "predecessor", where, yields: continuesLog(ancestor) };

  // A greeting doesn't say whether its cluster has a leader, so the rest is a guess. Members that were left behind have one only if they
  // are a majority. Any other forced or recovered cluster begins with one.
  const names = new Set(running.map((greeting) => greeting.name));
  const { forcedFrom } = record.addresses;
  if (forcedFrom !== undefined && forcedFrom.voters.length > 0 && isThatCluster(forcedFrom.clusterId)) {
    const mayHaveLeader = includesMajority(forcedFrom.voters, (voter) => names.has(voter.name));
    return { kind: "unrelated", where, mayHaveLeader };
  }
  const isFirstCluster = name.brokerCluster === cluster;
  // A recovered cluster that doesn't name this restored one is older than the restore.
  const precedesRestore = lineage.restoredIndex !== undefined && (running[0]?.ancestors.length ?? 0) > 0;
  const isLeftBehind = isFirstCluster || precedesRestore;
  const mayHaveLeader = !isLeftBehind || isMajority(names.size, Math.max(3, flags.founders.length));
  return { kind: "unrelated", where, mayHaveLeader };
}

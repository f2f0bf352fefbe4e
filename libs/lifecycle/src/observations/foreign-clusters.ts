import { continuesLog, supersedes } from "@quorate/lineage";
import { includesMajority, isMajority } from "@quorate/quorum";
import type { BrokerName, PeerServerInfo, ReviewInput } from "../inputs";
import { findOriginal, successfulProbes, withoutOriginals } from "./server-infos";
import { isOfCluster } from "./leaders";
import { peerNotices } from "./peers";

/**
 * Another cluster of the same name that is no successor of this one. `where` is the peer URL or the name of
 * one of its members.
 */
export type ForeignCluster =
  /**
   * A cluster that this one has replaced. If it `yields`, it will join this one or be fenced. Otherwise it
   * has kept serving.
   */
  | { readonly kind: "predecessor"; readonly where: string; readonly yields: boolean }
  /**
   * Neither cluster has replaced the other. That includes the members that `--force-new-cluster` or a restore
   * has left behind.
   */
  | { readonly kind: "unrelated"; readonly where: string; readonly mayHaveLeader: boolean }
  /** This cluster runs on a clone of that one's data. */
  | { readonly kind: "original"; readonly where: string }
  | { readonly kind: "clone" };

/** Returns another cluster whose leader notices arrive on this member's brokers. */
export function foreignClusterOnSameBrokers({
  responses: { notices = [] },
  lineage,
}: ReviewInput): ForeignCluster | undefined {
  const others = notices.filter(
    (notice) => !isOfCluster(notice, lineage) && !supersedes(lineage, notice.lineage!),
  );
  const withLeader = others.find(({ leader }) => leader !== undefined);
  const other = withLeader ?? others[0];
  return other && { kind: "unrelated", where: other.name, mayHaveLeader: withLeader !== undefined };
}

/** Returns a cluster whose brokers aren't connected to this member's. */
export function foreignClusterOnOtherBrokers(input: ReviewInput): ForeignCluster | undefined {
  const { flags, cluster, lineage, record, responses } = input;
  const ownBrokers = flags.brokerClusterName(cluster, lineage.clusterId);
  const isOther = (brokers: BrokerName): boolean =>
    brokers.cluster === cluster && brokers.brokerCluster !== ownBrokers;
  const serverInfos = successfulProbes(responses.serverInfos);
  const running = withoutOriginals(serverInfos, record.addresses).filter(isOther);
  const caller = responses.callers?.find(isOther);
  if (running[0] !== undefined) return classifyForeignCluster(input, running[0], running[0].url, running);
  if (caller !== undefined)
    return classifyForeignCluster(input, caller, `the brokers named ${caller.brokerCluster}`, running);
  const original = findOriginal(serverInfos, record.addresses, ownBrokers);
  if (original !== undefined) return { kind: "original", where: original };
  return input.isDialedByClone === true ? { kind: "clone" } : undefined;
}

/**
 * Works out how the cluster with these brokers is related to this member's.
 *
 * @param running The members of other clusters that respond at known addresses.
 */
function classifyForeignCluster(
  input: ReviewInput,
  name: BrokerName,
  where: string,
  running: readonly PeerServerInfo[],
): ForeignCluster {
  const { flags, cluster, lineage, record } = input;
  const isThatCluster = (clusterId: bigint): boolean =>
    flags.brokerClusterName(cluster, clusterId) === name.brokerCluster;
  // A predecessor reports only to the members that it knows. One that has joined later learns of it from a
  // peer's response.
  const hasPeerResponded = peerNotices(input).some(
    ({ sideReport }) => sideReport?.state === "used" && isThatCluster(sideReport.about),
  );
  if (hasPeerResponded) return { kind: "predecessor", where, yields: true };
  const ancestor = lineage.ancestors.find(({ clusterId }) => isThatCluster(clusterId));
  if (ancestor !== undefined) return { kind: "predecessor", where, yields: continuesLog(ancestor) };

  // A server info doesn't say whether its cluster has a leader, so the rest is a guess. Members that were
  // left behind have one only if they are a majority. Any other forced or recovered cluster begins with one.
  const names = new Set(running.map((serverInfo) => serverInfo.name));
  const { forcedFrom } = record.addresses;
  if (forcedFrom !== undefined && forcedFrom.voters.length > 0 && isThatCluster(forcedFrom.clusterId)) {
    const mayHaveLeader = includesMajority(forcedFrom.voters, (voter) => names.has(voter.name));
    return { kind: "unrelated", where, mayHaveLeader };
  }
  const isFirstCluster = name.brokerCluster === cluster;
  // A recovered cluster that doesn't name this restored one is older than the restore.
  const precedesRestore = lineage.restoredIndex !== undefined && (running[0]?.ancestors.length ?? 0) > 0;
  const isLeftBehind = isFirstCluster || precedesRestore;
  const mayHaveLeader = !isLeftBehind || isMajority(names.size, Math.max(3, flags.initialMembers.length));
  return { kind: "unrelated", where, mayHaveLeader };
}

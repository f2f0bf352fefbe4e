import { continuesLog, supersedes } from "@quorate/lineage";
import { includesMajority, isMajority } from "@quorate/quorum";
import type { BrokerName, PeerServerInfo, ReviewInput } from "../inputs";
import { findOriginal, successfulProbes, withoutOriginals } from "./server-infos";
import { isOfCluster } from "./leaders";
import { peerNotices } from "./peers";

/**
 * Another cluster of the same name. Successor clusters (those that a recovery created to replace this
 * cluster) are handled separately. `where` is the peer URL or the name of a member of the other cluster.
 */
export type ForeignCluster =
  /**
   * A cluster that this cluster has replaced in a recovery. If `yields` is true, the replaced cluster gives
   * way: its members will join this cluster or stop serving. If false, the replaced cluster has kept serving.
   */
  | { readonly kind: "predecessor"; readonly where: string; readonly yields: boolean }
  /**
   * Neither cluster has replaced the other. That includes the members that `--force-new-cluster` or a restore
   * has left behind.
   */
  | { readonly kind: "unrelated"; readonly where: string; readonly mayHaveLeader: boolean }
  /** The other cluster is the original, and this cluster runs on a copy of its disks. */
  | { readonly kind: "original"; readonly where: string }
  | { readonly kind: "clone" };

/** Returns another cluster whose leader notices arrive on this member's brokers. */
export function foreignClusterOnSameBrokers({
  responses: { notices = [] },
  lineage,
}: ReviewInput): ForeignCluster | undefined {
  const foreignNotices = notices.filter(
    (notice) => !isOfCluster(notice, lineage) && !supersedes(lineage, notice.lineage!),
  );
  const noticeWithLeader = foreignNotices.find(({ leader }) => leader !== undefined);
  const foreignNotice = noticeWithLeader ?? foreignNotices[0];
  return (
    foreignNotice && {
      kind: "unrelated",
      where: foreignNotice.name,
      mayHaveLeader: noticeWithLeader !== undefined,
    }
  );
}

/** Returns a cluster whose brokers aren't connected to this member's. */
export function foreignClusterOnOtherBrokers(reviewInput: ReviewInput): ForeignCluster | undefined {
  const { flags, cluster, lineage, record, responses } = reviewInput;
  const ownBrokerCluster = flags.brokerClusterName(cluster, lineage.clusterId);
  const isOtherCluster = (brokers: BrokerName): boolean =>
    brokers.cluster === cluster && brokers.brokerCluster !== ownBrokerCluster;
  const serverInfos = successfulProbes(responses.serverInfos);
  const foreignServers = withoutOriginals(serverInfos, record.addresses).filter(isOtherCluster);
  const incomingBroker = responses.callers?.find(isOtherCluster);
  if (foreignServers[0] !== undefined)
    return classifyForeignCluster(reviewInput, foreignServers[0], foreignServers[0].url, foreignServers);
  if (incomingBroker !== undefined)
    return classifyForeignCluster(
      reviewInput,
      incomingBroker,
      `the brokers named ${incomingBroker.brokerCluster}`,
      foreignServers,
    );
  const originalUrl = findOriginal(serverInfos, record.addresses, ownBrokerCluster);
  if (originalUrl !== undefined) return { kind: "original", where: originalUrl };
  return reviewInput.isDialedByClone === true ? { kind: "clone" } : undefined;
}

/**
 * Works out how the cluster with these brokers is related to this member's.
 *
 * @param foreignServers The members of other clusters that respond at known addresses.
 */
function classifyForeignCluster(
  reviewInput: ReviewInput,
  brokerName: BrokerName,
  location: string,
  foreignServers: readonly PeerServerInfo[],
): ForeignCluster {
  const { flags, cluster, lineage, record } = reviewInput;
  const isForeignClusterId = (clusterId: bigint): boolean =>
    flags.brokerClusterName(cluster, clusterId) === brokerName.brokerCluster;
  // The cluster that a recovery has replaced sends its split-brain reports only to the members that it knows.
  // A member that joined later gets no such report. It learns of the replaced cluster from a peer instead:
  // the peer's leader notice carries the peer's reply to the report (state "used").
  const hasPeerRepliedToPredecessor = peerNotices(reviewInput).some(
    ({ sideReport }) => sideReport?.state === "used" && isForeignClusterId(sideReport.about),
  );
  if (hasPeerRepliedToPredecessor) return { kind: "predecessor", where: location, yields: true };
  const ancestor = lineage.ancestors.find(({ clusterId }) => isForeignClusterId(clusterId));
  if (ancestor !== undefined) return { kind: "predecessor", where: location, yields: continuesLog(ancestor) };

  // A server info (NATS `INFO`) doesn't say whether its cluster has a leader, so the code below guesses. If
  // the other cluster consists of old members that `--force-new-cluster` or a restore has left behind, it can
  // have a leader only if they are a majority. Otherwise the other cluster was itself forced or recovered,
  // and has had a leader from its start.
  const foreignMemberNames = new Set(foreignServers.map((serverInfo) => serverInfo.name));
  const { forcedFrom } = record.addresses;
  if (forcedFrom !== undefined && forcedFrom.voters.length > 0 && isForeignClusterId(forcedFrom.clusterId)) {
    const mayHaveLeader = includesMajority(forcedFrom.voters, (voter) => foreignMemberNames.has(voter.name));
    return { kind: "unrelated", where: location, mayHaveLeader };
  }
  const isForeignClusterNeverForcedOrRecovered = brokerName.brokerCluster === cluster;
  // True if this cluster was restored, and the other cluster comes from a recovery. That recovery doesn't
  // list this cluster as replaced, so it happened before the restore.
  const precedesRestore =
    lineage.restoredIndex !== undefined && (foreignServers[0]?.ancestors.length ?? 0) > 0;
  const isLeftBehind = isForeignClusterNeverForcedOrRecovered || precedesRestore;
  const mayHaveLeader =
    !isLeftBehind || isMajority(foreignMemberNames.size, Math.max(3, flags.initialMembers.length));
  return { kind: "unrelated", where: location, mayHaveLeader };
}

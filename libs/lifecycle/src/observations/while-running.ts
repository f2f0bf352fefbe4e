import type { OtherCluster, ReviewInput, SideReport } from "../inputs";
import { mayBeClone, vacatedUrls } from "../record";
import { successfulProbes, safeUrlsToDial, withoutOriginals } from "./server-infos";
import { listedUrls, observePeers, type PeerObservations } from "./peers";
import {
  foreignClusterOnOtherBrokers,
  foreignClusterOnSameBrokers,
  type ForeignCluster,
} from "./foreign-clusters";
import {
  mustReactTo,
  toForeignMembers,
  selectSuccessors,
  type ForeignMember,
  type Successor,
} from "./successors";
import { observeVoters, type VoterObservations } from "./voters";

/**
 * What a running member observes of its peers and of other clusters in one of its periodic checks. The fields
 * are the same whether the member uses an embedded broker or external brokers.
 */
export interface Observations {
  readonly peers: PeerObservations;
  readonly voters: VoterObservations;
  /**
   * The visible members of successor clusters: the clusters that a recovery has created to replace this one.
   * They are sorted by relevance, and this member reacts to the first one.
   */
  readonly successorClusterMembers: readonly Successor[];
  /**
   * A member of a cluster that claims to have replaced this one in a recovery. The claim is ignored, because
   * an operator has restored this cluster on purpose.
   */
  readonly ignoredSuccessor: Successor | undefined;
  /** The split-brain reports that other clusters have addressed to this cluster. */
  readonly sideReports: readonly ReceivedSideReport[];
  readonly foreignClusterOnSameBrokers: ForeignCluster | undefined;
  readonly foreignClusterOnOtherBrokers: ForeignCluster | undefined;
  /**
   * An unrelated cluster of the same name that a peer has detected. This is never the other side of a split
   * brain. (A peer may wrongly call that side unrelated, until the peer has received that side's split-brain
   * report.)
   */
  readonly thirdCluster: OtherCluster | undefined;
  /** The addresses at which this member's own broker answers. */
  readonly selfUrls: readonly string[];
  /**
   * The only addresses that the broker may dial. Set only while this member may be a clone (started from a
   * copied disk).
   */
  readonly safeUrls: readonly string[] | undefined;
  /** The addresses of former members at which a cluster that a recovery has replaced still runs. */
  readonly predecessorUrls: readonly string[];
  /** True if such a cluster runs at an address that this member has left. This member is then a clone. */
  readonly isRecoveredClone: boolean;
}

/**
 * A split-brain report that another cluster has sent to this cluster, with what is known about the sender.
 */
export interface ReceivedSideReport extends SideReport {
  /** The peer URLs at which the sender's cluster answers. */
  readonly urls: readonly string[];
  /** The peer URL or the name of a member of the sender's cluster, if any is known. */
  readonly where: string | undefined;
  /** Whether a member that leaves this cluster would find the sender's cluster. */
  readonly canBeJoined: boolean;
  /**
   * Whether the sender's cluster receives all leader notices of this cluster. That is so if both clusters
   * share external brokers.
   */
  readonly readsNotices: boolean;
}

export function observe(reviewInput: ReviewInput): Observations {
  const { flags, cluster, record, lineage, responses } = reviewInput;
  const serverInfos = successfulProbes(responses.serverInfos);
  const peers = observePeers(reviewInput);
  const successorClusterMembers = selectSuccessors(visibleMembers(reviewInput), lineage);
  const sideReports = collectSideReports(reviewInput);
  const hasSentSideReport = ({ url }: OtherCluster): boolean =>
    sideReports.some(({ urls }) => urls.includes(url));
  return {
    peers,
    voters: observeVoters(reviewInput),
    successorClusterMembers: successorClusterMembers.filter((successor) =>
      mustReactTo(successor, record, lineage),
    ),
    ignoredSuccessor: successorClusterMembers.find((successor) => !mustReactTo(successor, record, lineage)),
    sideReports,
    foreignClusterOnSameBrokers: foreignClusterOnSameBrokers(reviewInput),
    foreignClusterOnOtherBrokers: foreignClusterOnOtherBrokers(reviewInput),
    thirdCluster: peers.rivals.find((rival) => rival.isUnrelated === true && !hasSentSideReport(rival)),
    selfUrls: serverInfos.flatMap(({ url, isSelf }) => (isSelf === true ? url : [])),
    safeUrls: mayBeClone(record.addresses)
      ? safeUrlsToDial(
          listedUrls(reviewInput),
          serverInfos,
          record.addresses,
          flags.brokerClusterName(cluster, lineage.clusterId),
        )
      : undefined,
    ...observePredecessor(reviewInput),
  };
}

function observePredecessor(
  reviewInput: ReviewInput,
): Pick<Observations, "predecessorUrls" | "isRecoveredClone"> {
  const { addresses } = reviewInput.record;
  const urls = predecessorBrokerUrls(reviewInput);
  return {
    predecessorUrls: urls.filter((url) => addresses.formerPeers?.includes(url)),
    isRecoveredClone: urls.some((url) => vacatedUrls(addresses).includes(url)),
  };
}

/** The peer URLs at which the broker of a cluster responds that this one has replaced. */
function predecessorBrokerUrls({ flags, cluster, lineage, responses }: ReviewInput): string[] {
  const replacedBrokers = lineage.ancestors.map(({ clusterId }) =>
    flags.brokerClusterName(cluster, clusterId),
  );
  return successfulProbes(responses.serverInfos).flatMap(({ url, brokerCluster }) =>
    replacedBrokers.includes(brokerCluster) ? url : [],
  );
}

/** Whether a member of a cluster that this one has replaced is running, and may have kept serving. */
export function seesPredecessor(reviewInput: ReviewInput): boolean {
  const { flags, lineage, responses } = reviewInput;
  return flags.hasOwnBroker
    ? predecessorBrokerUrls(reviewInput).length > 0
    : (responses.notices ?? []).some(
        (notice) =>
          notice.leader !== undefined &&
          lineage.ancestors.some(({ clusterId }) => clusterId === notice.lineage?.clusterId),
      );
}

function visibleMembers({
  flags,
  record,
  responses: { serverInfos, notices = [] },
}: ReviewInput): ForeignMember[] {
  return flags.hasOwnBroker
    ? toForeignMembers(withoutOriginals(successfulProbes(serverInfos), record.addresses))
    : notices.flatMap(({ name, lineage }) => (lineage ? { lineage, where: name } : []));
}

function collectSideReports({ flags, cluster, lineage, responses }: ReviewInput): ReceivedSideReport[] {
  const { sideReports = [], notices = [], serverInfos } = responses;
  return [...sideReports, ...notices.flatMap(({ sideReport }) => sideReport ?? [])]
    .filter(({ about }) => about === lineage.clusterId)
    .map((report) => {
      const senderBrokerCluster = flags.brokerClusterName(cluster, report.from);
      const urls = successfulProbes(serverInfos).flatMap(({ url, brokerCluster }) =>
        brokerCluster === senderBrokerCluster ? url : [],
      );
      return {
        ...report,
        urls,
        where: urls[0] ?? notices.find(({ sideReport }) => sideReport?.from === report.from)?.name,
        canBeJoined: urls.length > 0 || !flags.hasOwnBroker,
        readsNotices: !flags.hasOwnBroker,
      };
    });
}

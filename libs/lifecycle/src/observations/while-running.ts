import type { OtherCluster, ReviewInput, SideReport } from "../inputs";
import { mayBeClone } from "../record";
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

/** What a running member observes in one review. It has the same form for embedded and for shared brokers. */
export interface Observations {
  readonly peers: PeerObservations;
  readonly voters: VoterObservations;
  /** The members of clusters that have replaced this one. The one that decides comes first. */
  readonly successors: readonly Successor[];
  /** A successor that this cluster need not react to, because it was restored on purpose. */
  readonly ignoredSuccessor: Successor | undefined;
  /** What other clusters report about this one. */
  readonly reports: readonly ReceivedSideReport[];
  readonly onSameBrokers: ForeignCluster | undefined;
  readonly onOtherBrokers: ForeignCluster | undefined;
  /**
   * An unrelated cluster that a peer has detected. The other side of a split brain doesn't count, although a
   * peer that hasn't received its report yet takes it for unrelated.
   */
  readonly thirdCluster: OtherCluster | undefined;
  /** The addresses at which this member's own broker answers. */
  readonly selfUrls: readonly string[];
  /** The only addresses that the broker may dial. Set only while these data may be a clone. */
  readonly safeUrls: readonly string[] | undefined;
}

/** A report that another cluster has sent about this one, with what is known about its sender. */
export interface ReceivedSideReport extends SideReport {
  /** The peer URLs at which the sender's cluster answers. */
  readonly urls: readonly string[];
  /** A peer URL or the name of one of its members, if any is known. */
  readonly where: string | undefined;
  /** Whether a member that leaves this cluster would find the sender's cluster. */
  readonly canBeJoined: boolean;
  /** Whether the sender's cluster receives all leader notices of this cluster, as on shared brokers. */
  readonly readsNotices: boolean;
}

export function observe(input: ReviewInput): Observations {
  const { flags, cluster, record, lineage, responses } = input;
  const serverInfos = successfulProbes(responses.serverInfos);
  const peers = observePeers(input);
  const successors = selectSuccessors(visibleMembers(input), lineage);
  const reports = collectSideReports(input);
  const isReporter = ({ url }: OtherCluster): boolean => reports.some(({ urls }) => urls.includes(url));
  return {
    peers,
    voters: observeVoters(input),
    successors: successors.filter((successor) => mustReactTo(successor, record, lineage)),
    ignoredSuccessor: successors.find((successor) => !mustReactTo(successor, record, lineage)),
    reports,
    onSameBrokers: foreignClusterOnSameBrokers(input),
    onOtherBrokers: foreignClusterOnOtherBrokers(input),
    thirdCluster: peers.rivals.find((rival) => rival.isUnrelated === true && !isReporter(rival)),
    selfUrls: serverInfos.flatMap(({ url, isSelf }) => (isSelf === true ? url : [])),
    safeUrls: mayBeClone(record.addresses)
      ? safeUrlsToDial(
          listedUrls(input),
          serverInfos,
          record.addresses,
          flags.brokerClusterName(cluster, lineage.clusterId),
        )
      : undefined,
  };
}

/** Whether a member of the cluster that this one has replaced is running, and may have kept serving. */
export function seesPredecessor({ flags, cluster, lineage, responses }: ReviewInput): boolean {
  const [source] = lineage.ancestors;
  if (source === undefined) return false;
  const { serverInfos, notices = [] } = responses;
  return flags.hasOwnBroker
    ? successfulProbes(serverInfos).some(
        (info) => info.brokerCluster === flags.brokerClusterName(cluster, source.clusterId),
      )
    : notices.some((notice) => notice.leader !== undefined && notice.lineage?.clusterId === source.clusterId);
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
      const brokers = flags.brokerClusterName(cluster, report.from);
      const urls = successfulProbes(serverInfos).flatMap(({ url, brokerCluster }) =>
        brokerCluster === brokers ? url : [],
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

import type { OtherCluster, RunningFacts, SideReport } from "../facts";
import { mayBeClone } from "../record";
import { greeted, safeUrls, withoutOriginals } from "./greetings";
import { listedUrls, observePeers, type Peers } from "./peers";
import { strangerOnOtherBrokers, strangerOnSameBrokers, type Stranger } from "./strangers";
import { isBinding, sightingsAt, successorsAmong, type Sighting, type Successor } from "./successors";
import { observeVoters, type Voters } from "./voters";

/** What a running member sees in one review. It is the same for own and for shared brokers. */
export interface Observations {
  readonly peers: Peers;
  readonly voters: Voters;
  /** The members of clusters that have replaced this one, the one that counts first. */
  readonly successors: readonly Successor[];
  /** A successor that this cluster need not react to, because it was restored on purpose. */
  readonly ignoredSuccessor: Successor | undefined;
  /** What other clusters report about this one. */
  readonly reports: readonly HeardReport[];
  readonly onSameBrokers: Stranger | undefined;
  readonly onOtherBrokers: Stranger | undefined;
  /**
   * An unrelated cluster that a peer meets. The other side of a split brain doesn't count, although a peer that hasn't got its report yet
   * takes it for unrelated.
   */
  readonly thirdCluster: OtherCluster | undefined;
  /** The addresses at which this member's own broker answers. */
  readonly selfUrls: readonly string[];
  /** Set while these data may be a clone: the only addresses that the broker may call. */
  readonly safeUrls: readonly string[] | undefined;
}

export interface HeardReport extends SideReport {
  /** The peer URLs at which the sender's cluster answers. */
  readonly urls: readonly string[];
  /** A peer URL or the name of one of its members, if any is known. */
  readonly where: string | undefined;
  /** Whether a member that leaves this cluster would find that one. */
  readonly canBeJoined: boolean;
  /** Whether it gets all leader notices of this cluster, as on shared brokers. */
  readonly readsNotices: boolean;
}

export function observe(facts: RunningFacts): Observations {
  const { flags, cluster, record, lineage, heard } = facts;
  const greetings = greeted(heard.greetings);
  const peers = observePeers(facts);
  const successors = successorsAmong(sightings(facts), lineage);
  const reports = reportsAbout(facts);
  const isReporter = ({ url }: OtherCluster): boolean => reports.some(({ urls }) => urls.includes(url));
  return {
    peers,
    voters: observeVoters(facts),
    successors: successors.filter((one) => isBinding(one, record, lineage)),
    ignoredSuccessor: successors.find((one) => !isBinding(one, record, lineage)),
    reports,
    onSameBrokers: strangerOnSameBrokers(facts),
    onOtherBrokers: strangerOnOtherBrokers(facts),
    thirdCluster: peers.rivals.find((rival) => rival.isUnrelated === true && !isReporter(rival)),
    selfUrls: greetings.flatMap(({ url, isSelf }) => (isSelf === true ? url : [])),
    safeUrls: mayBeClone(record.addresses)
      ? safeUrls(listedUrls(facts), greetings, record.addresses, flags.brokersOf(cluster, lineage.clusterId))
      : undefined,
  };
}

/** Whether a member of the cluster that this one has replaced runs, and may have served on. */
export function hearsPredecessor({ flags, cluster, lineage, heard }: RunningFacts): boolean {
  const [source] = lineage.ancestors;
  if (source === undefined) return false;
  const { greetings, notices = [] } = heard;
  return flags.hasOwnBroker
    ? greeted(greetings).some((one) => one.brokerCluster === flags.brokersOf(cluster, source.clusterId))
    : notices.some((one) => one.leader !== undefined && one.lineage?.clusterId === source.clusterId);
}

function sightings({ flags, record, heard: { greetings, notices = [] } }: RunningFacts): Sighting[] {
  return flags.hasOwnBroker
    ? sightingsAt(withoutOriginals(greeted(greetings), record.addresses))
    : notices.flatMap(({ name, lineage }) => (lineage ? { lineage, where: name } : []));
}

function reportsAbout({ flags, cluster, lineage, heard }: RunningFacts): HeardReport[] {
  const { sideReports = [], notices = [], greetings } = heard;
  return [...sideReports, ...notices.flatMap(({ sideReport }) => sideReport ?? [])]
    .filter(({ about }) => about === lineage.clusterId)
    .map((report) => {
      const brokers = flags.brokersOf(cluster, report.from);
      const urls = greeted(greetings).flatMap(({ url, brokerCluster }) =>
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

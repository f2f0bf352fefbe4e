/**
 * Finds the right brokers for a member without usable data.
 *
 * As in etcd, `--initial-cluster-token` counts only for a new cluster, so the member may have to learn the
 * cluster name from the other members. Also, `--force-new-cluster` or `quorate recover` may have run while
 * this member was away, and both change the NATS cluster name of the brokers. So the member probes all
 * addresses that it knows, and connects to the newest cluster that it finds.
 *
 * Each exported function returns `undefined` once the member is connected to the right brokers.
 */
import { recoveryConfirmedAt, type RecoveryId } from "@quorate/lineage";
import type { BrokerName, StartInput, PeerServerInfo, BrokerNetwork, ServerInfoFailure } from "../inputs";
import { parseClusterIdSuffix, successfulProbes } from "../observations";
import { hasRequestedId, withAddresses } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";
import { connectTo } from "./connect";

/** Finds the brokers for a member that has no data. */
export function findCluster(startInput: StartInput): Step | undefined {
  const { flags, directory, network } = startInput;
  const { agreement, addresses, membership } = directory.record;
  if (!flags.hasOwnBroker) {
    const mustFindCluster = flags.mustJoin && !hasRequestedId(membership);
    return (
      connectTo(bootstrapNetwork(startInput), network) ??
      (mustFindCluster ? waitForClusterOnExternalBrokers(startInput) : undefined)
    );
  }
  if (agreement !== undefined) return connectTo(bootstrapNetwork(startInput), network);
  return searchPeers(withoutCancelledBrokers(startInput), addresses.rejoin);
}

/**
 * Finds the brokers for a member that must give up its data and join another cluster. That happens if a
 * recovery has replaced the member's cluster, or if the recovery that created the member's cluster was
 * cancelled.
 */
export function findClusterToRejoin(startInput: StartInput): Step | undefined {
  if (!startInput.flags.hasOwnBroker) return connectTo(bootstrapNetwork(startInput), startInput.network);
  return searchPeers(withoutCancelledBrokers(startInput), startInput.directory.record.addresses.rejoin ?? []);
}

/**
 * Waits until a member of the cluster shows up on the external brokers of `--nats-url`. With such brokers, no
 * member listens at the addresses of `--join`, so the cluster can be found only by its name.
 */
function waitForClusterOnExternalBrokers({
  flags,
  responses: { notices },
  elapsedMs,
}: StartInput): Step | undefined {
  if (notices === undefined) return ask({ about: "notices" });
  if (notices.length === 0)
    return elapsedMs < flags.joinWaitMs ? wait() : refuse({ kind: "brokers-unanswered" });
  // A separate raft-node must check for itself that its name is free. The leader can't, because it detects a
  // duplicate name by comparing peer URLs, and separate raft-nodes have none. Without this check, this
  // process would replace the running member of the same name when that member restarts.
  const isNameInUse = flags.isSeparateNode && notices.some(({ name }) => name === flags.name);
  return isNameInUse ? refuse({ kind: "name-in-use" }) : undefined;
}

/**
 * Probes the known peer URLs, and connects the embedded broker to the newest cluster that the probes find.
 *
 * @param rejoinUrls The peer URLs of a cluster that the member must join: the one that a recovery has
 *   created, or the former cluster if the recovery was cancelled.
 */
function searchPeers(startInput: StartInput, rejoinUrls: readonly string[] | undefined): Step | undefined {
  const { flags, directory, responses, network } = startInput;
  const urlsToProbe = [...(rejoinUrls ?? []), ...flags.seedPeerUrls];
  const isRejoining = rejoinUrls !== undefined;
  const isInitialMember = flags.whenEmpty === "found" && !flags.mustJoin && !isRejoining;
  if (network === undefined && (flags.mustJoin || isRejoining))
    return findClusterToJoin(startInput, urlsToProbe, isRejoining);
  if (network === undefined && !isInitialMember && urlsToProbe.length > 0)
    return findViaInitialCluster(startInput, urlsToProbe);

  if (responses.serverInfos === undefined)
    return ask({ about: "serverInfos", urls: urlsToProbe, purpose: "check" });
  if (responses.callers === undefined) return ask({ about: "callers" });
  const currentNetwork = network ?? bootstrapNetwork(startInput);
  const leaveRecoveryStep = leaveCancelledRecovery(startInput, currentNetwork, urlsToProbe);
  if (leaveRecoveryStep !== undefined) return leaveRecoveryStep;
  const serverInfos = successfulProbes(responses.serverInfos);
  const sameNameClusterBrokers = [...serverInfos, ...(isInitialMember ? responses.callers : [])].filter(
    ({ cluster }) => cluster === currentNetwork.cluster,
  );
  const [newestCluster] = newestFirst(sameNameClusterBrokers);
  if (newestCluster === undefined) return connectTo(currentNetwork, network);
  const recoveredClusterServers = serverInfos.filter(
    ({ brokerCluster, ancestors }) => ancestors.length > 0 && brokerCluster === newestCluster.brokerCluster,
  );
  // A running cluster was found that a recovery has created. This initial member stores that cluster's URLs,
  // so that it never bootstraps an empty cluster. That holds even if the recovered cluster is down at the
  // member's next start.
  if (isInitialMember && recoveredClusterServers.length > 0)
    return write(withAddresses(directory.record, { rejoin: recoveredClusterServers.map(({ url }) => url) }));
  const generationsAhead = generationOf(newestCluster) - generationOf(currentNetwork);
  if (generationsAhead > 0) return connectTo(toNetwork(newestCluster, urlsToProbe), network);
  // Initial members and rejoining members must not switch to the brokers of an older cluster. On those
  // brokers, an initial member could bootstrap an empty cluster. A rejoining member could join the cluster
  // that a recovery has replaced.
  const maySwitchBrokers = generationsAhead === 0 || (!isInitialMember && !isRejoining);
  if (
    !maySwitchBrokers ||
    sameNameClusterBrokers.some(({ brokerCluster }) => brokerCluster === currentNetwork.brokerCluster)
  )
    return connectTo(currentNetwork, network);
  if (network !== undefined && responses.notices === undefined) return ask({ about: "notices" });
  return connectTo(
    responses.notices?.length ? currentNetwork : toNetwork(newestCluster, urlsToProbe),
    network,
  );
}

/**
 * Returns the step that connects a joining member to its cluster. The member learns the cluster's name from
 * the first peer URL that responds, or else from a broker that dials the member.
 */
function findClusterToJoin(startInput: StartInput, urls: readonly string[], isRejoining: boolean): Step {
  const { flags, responses, elapsedMs } = startInput;
  if (responses.serverInfos === undefined) return ask({ about: "serverInfos", urls, purpose: "join" });
  const requestedClusterName = flags.explicitCluster;
  // When rejoining after a recovery, the replaced cluster may still run at other addresses. The recovered
  // cluster is recognized by its NATS cluster name (`brokerCluster`), which differs from the plain cluster
  // name.
  const isTargetCluster = ({ cluster, brokerCluster }: BrokerName): boolean =>
    isRejoining
      ? brokerCluster !== cluster || cancelledRecovery(startInput) !== undefined
      : cluster === (requestedClusterName ?? cluster);
  const [newestCluster] = newestFirst(successfulProbes(responses.serverInfos).filter(isTargetCluster));
  if (newestCluster !== undefined) return { kind: "connect", network: toNetwork(newestCluster, urls) };
  if (responses.callers === undefined) return ask({ about: "callers" });
  const incomingBroker = responses.callers.find(isTargetCluster);
  if (incomingBroker !== undefined)
    return {
      kind: "connect",
      network: { ...toNetwork(incomingBroker, urls), isFromIncomingConnection: true },
    };

  const problems = responses.serverInfos.map(toUrlProblem);
  if (isRejoining) return wait({ kind: "rejoin-silent", problems });
  const areAllFailuresFinal =
    problems.length > 0 && responses.serverInfos.every((probe) => !("problem" in probe) || probe.isPermanent);
  if (areAllFailuresFinal) return refuse({ kind: "join-refused", problems });
  if (elapsedMs < flags.joinWaitMs)
    return wait({ kind: "join-silent", problems, token: requestedClusterName });
  return refuse({ kind: "join-unanswered", problems });
}

/**
 * Waits until a member of `--initial-cluster` reports the name of its cluster. If the members report
 * different names, the one that equals `--initial-cluster-token` wins, or else the most frequent one.
 */
function findViaInitialCluster({ flags, responses }: StartInput, urls: readonly string[]): Step {
  if (responses.serverInfos === undefined) return ask({ about: "serverInfos", urls, purpose: "find" });
  const servers = successfulProbes(responses.serverInfos);
  const clusterNameScore = ({ cluster, brokerCluster }: PeerServerInfo): number =>
    servers.filter((other) => other.brokerCluster === brokerCluster).length +
    (cluster === flags.explicitCluster ? urls.length : 0);
  const [bestServer] = servers.toSorted((one, other) => clusterNameScore(other) - clusterNameScore(one));
  if (bestServer !== undefined) return { kind: "connect", network: toNetwork(bestServer, urls) };
  return wait({ kind: "initial-cluster-silent", problems: responses.serverInfos.map(toUrlProblem) });
}

/**
 * Sends a member back to the former cluster if the member waits to join a recovered cluster, but that
 * recovery has been cancelled. A recovery counts as cancelled if two things hold: the former cluster has
 * taken writes since the recovery, and no member of the recovered cluster runs any more.
 */
function leaveCancelledRecovery(
  startInput: StartInput,
  currentNetwork: BrokerNetwork,
  urls: readonly string[],
): Step | undefined {
  const { flags, directory, responses } = startInput;
  const servers = successfulProbes(responses.serverInfos).filter(
    ({ cluster }) => cluster === currentNetwork.cluster,
  );
  if (belongsToCancelledRecovery(currentNetwork, startInput))
    return servers[0] && connectTo(toNetwork(newestFirst(servers)[0]!, urls), currentNetwork);
  const formerClusterReport = responses.sideReports?.find(
    ({ state, about: otherClusterId }) =>
      state === "outlived" && otherClusterId === parseClusterIdSuffix(currentNetwork),
  );
  if (
    formerClusterReport === undefined ||
    formerClusterReport.orderedAt < recoveryConfirmedAt(currentNetwork)
  )
    return undefined;
  if (responses.notices === undefined) return ask({ about: "notices" });
  const formerBrokerCluster = flags.brokerClusterName(currentNetwork.cluster, formerClusterReport.from);
  const rejoinUrls = servers.flatMap(({ url, brokerCluster }) =>
    brokerCluster === formerBrokerCluster ? url : [],
  );
  if (responses.notices.length > 0 || rejoinUrls.length === 0) return undefined;
  const recovery = { clusterId: formerClusterReport.about, orderedAt: formerClusterReport.orderedAt };
  return write({
    ...withAddresses(directory.record, { rejoin: rejoinUrls }),
    cancellation: { state: "cancelled", recovery },
  });
}

/**
 * Returns the input without any trace of the cluster that a cancelled recovery had created: its probe results
 * and incoming connections are removed. Other members may still wait at that cluster's brokers. They would
 * look like a newer cluster, so the members would keep each other from leaving it.
 */
function withoutCancelledBrokers(startInput: StartInput): StartInput {
  const { responses } = startInput;
  if (cancelledRecovery(startInput) === undefined) return startInput;
  const serverInfos = responses.serverInfos?.filter(
    (probe) => "problem" in probe || !belongsToCancelledRecovery(probe, startInput),
  );
  const callers = responses.callers?.filter((caller) => !belongsToCancelledRecovery(caller, startInput));
  return {
    ...startInput,
    responses: { ...responses, ...(serverInfos && { serverInfos }), ...(callers && { callers }) },
  };
}

function belongsToCancelledRecovery(brokers: BrokerIdentity, startInput: StartInput): boolean {
  const cancelledRecoveryId = cancelledRecovery(startInput);
  if (cancelledRecoveryId === undefined || parseClusterIdSuffix(brokers) !== cancelledRecoveryId.clusterId)
    return false;
  return recoveryConfirmedAt({ ancestors: [], ...brokers }) <= cancelledRecoveryId.orderedAt;
}

function cancelledRecovery({ directory: { record } }: StartInput): RecoveryId | undefined {
  return record.cancellation.state === "cancelled" ? record.cancellation.recovery : undefined;
}

function toUrlProblem(probe: PeerServerInfo | ServerInfoFailure): {
  url: string;
  problem: string | undefined;
} {
  return { url: probe.url, problem: "problem" in probe ? probe.problem : undefined };
}

/**
 * What is known about a cluster's brokers. An incoming connection reveals only their names. A server info
 * (NATS `INFO`) also reveals the `ancestors`, the clusters that this cluster has replaced.
 */
type BrokerIdentity = BrokerName & Partial<Pick<BrokerNetwork, "ancestors">>;

/**
 * Returns the generation of a cluster, which ranks clusters of the same name: a later cluster has a higher
 * generation. The generation is the number of clusters that this one has replaced in recoveries
 * (`ancestors`). It is 1 higher if the NATS cluster name has a cluster id as suffix, as after
 * `--force-new-cluster` or a recovery.
 */
function generationOf({ cluster, brokerCluster, ancestors = [] }: BrokerIdentity): number {
  return ancestors.length + Number(brokerCluster !== cluster);
}

function newestFirst<T extends BrokerIdentity>(brokers: readonly T[]): T[] {
  return brokers.toSorted((one, other) => generationOf(other) - generationOf(one));
}

function toNetwork(
  { cluster, brokerCluster, ancestors = [] }: BrokerIdentity,
  peers: readonly string[],
): BrokerNetwork {
  return { cluster, brokerCluster, ancestors, peers };
}

/** Returns the brokers of the cluster that the flags would bootstrap. */
function bootstrapNetwork({ flags: { cluster } }: StartInput): BrokerNetwork {
  return toNetwork({ cluster, brokerCluster: cluster }, []);
}

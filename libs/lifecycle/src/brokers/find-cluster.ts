/**
 * Finds the brokers of its cluster for a member without usable data.
 *
 * As in etcd, `--initial-cluster-token` counts only for a new cluster, so the name may have to come from the
 * other members. And the cluster may have been forced or recovered while this member was away, which gives
 * its brokers another name. So the member probes all addresses that it knows, and goes to the newest cluster
 * that it finds.
 *
 * Each exported function returns `undefined` once the member is where it belongs.
 */
import { recoveryConfirmedAt, type RecoveryId } from "@quorate/lineage";
import type { BrokerName, StartInput, PeerServerInfo, BrokerNetwork, ServerInfoFailure } from "../inputs";
import { parseClusterIdSuffix, successfulProbes } from "../observations";
import { hasRequestedId, withAddresses } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";
import { connectTo } from "./connect";

/** Finds the brokers for a member that has no data. */
export function findCluster(input: StartInput): Step | undefined {
  const { flags, directory, network } = input;
  const { agreement, addresses, membership } = directory.record;
  if (!flags.hasOwnBroker) {
    const mustFindCluster = flags.mustJoin && !hasRequestedId(membership);
    return (
      connectTo(bootstrapNetwork(input), network) ??
      (mustFindCluster ? awaitAtSharedBrokers(input) : undefined)
    );
  }
  if (agreement !== undefined) return connectTo(bootstrapNetwork(input), network);
  return searchPeers(withoutCancelledBrokers(input), addresses.rejoin);
}

/** Finds the brokers for a member whose data are retired because it must join another cluster. */
export function findClusterToRejoin(input: StartInput): Step | undefined {
  if (!input.flags.hasOwnBroker) return connectTo(bootstrapNetwork(input), input.network);
  return searchPeers(withoutCancelledBrokers(input), input.directory.record.addresses.rejoin ?? []);
}

/**
 * Waits until a member of the cluster shows up on shared brokers. No member listens at the addresses of
 * `--join` then, so the cluster can be found only by its name.
 */
function awaitAtSharedBrokers({ flags, responses: { notices }, elapsedMs }: StartInput): Step | undefined {
  if (notices === undefined) return ask({ about: "notices" });
  if (notices.length === 0)
    return elapsedMs < flags.joinWaitMs ? wait() : refuse({ kind: "brokers-unanswered" });
  // The leader detects a duplicate name by the peer URLs, which raft-nodes lack. So this process would
  // replace the running member as soon as that member restarts.
  const isNameInUse = flags.isSeparateNode && notices.some(({ name }) => name === flags.name);
  return isNameInUse ? refuse({ kind: "name-in-use" }) : undefined;
}

/**
 * Probes the known peer URLs, and connects the embedded broker to the newest cluster that it finds.
 *
 * @param rejoinUrls The peer URLs of a recovered cluster that the member must join, or of the predecessor
 *   that it goes back to.
 */
function searchPeers(input: StartInput, rejoinUrls: readonly string[] | undefined): Step | undefined {
  const { flags, directory, responses, network } = input;
  const urls = [...(rejoinUrls ?? []), ...flags.seedPeerUrls];
  const isRejoining = rejoinUrls !== undefined;
  const isInitialMember = flags.whenEmpty === "found" && !flags.mustJoin && !isRejoining;
  if (network === undefined && (flags.mustJoin || isRejoining))
    return findClusterToJoin(input, urls, isRejoining);
  if (network === undefined && !isInitialMember && urls.length > 0) return findViaInitialCluster(input, urls);

  if (responses.serverInfos === undefined) return ask({ about: "serverInfos", urls, purpose: "check" });
  if (responses.callers === undefined) return ask({ about: "callers" });
  const current = network ?? bootstrapNetwork(input);
  const returnStep = leaveCancelledRecovery(input, current, urls);
  if (returnStep !== undefined) return returnStep;
  const serverInfos = successfulProbes(responses.serverInfos);
  const candidates = [...serverInfos, ...(isInitialMember ? responses.callers : [])].filter(
    ({ cluster }) => cluster === current.cluster,
  );
  const [newest] = newestFirst(candidates);
  if (newest === undefined) return connectTo(current, network);
  const recovered = serverInfos.filter(
    ({ brokerCluster, ancestors }) => ancestors.length > 0 && brokerCluster === newest.brokerCluster,
  );
  // From now on this initial member begins no cluster, even if the recovered one is down at its next start.
  if (isInitialMember && recovered.length > 0)
    return write(withAddresses(directory.record, { rejoin: recovered.map(({ url }) => url) }));
  const generationsAhead = generationOf(newest) - generationOf(current);
  if (generationsAhead > 0) return connectTo(toNetwork(newest, urls), network);
  // At older brokers, an initial member could begin an empty cluster, and a former member could join the
  // cluster that was replaced.
  const mayLeave = generationsAhead === 0 || (!isInitialMember && !isRejoining);
  if (!mayLeave || candidates.some(({ brokerCluster }) => brokerCluster === current.brokerCluster))
    return connectTo(current, network);
  if (network !== undefined && responses.notices === undefined) return ask({ about: "notices" });
  return connectTo(responses.notices?.length ? current : toNetwork(newest, urls), network);
}

/**
 * Connects a joining member. It learns the cluster's name from the first address at which a member responds,
 * or else from a cluster that dials it.
 */
function findClusterToJoin(input: StartInput, urls: readonly string[], isRejoining: boolean): Step {
  const { flags, responses, elapsedMs } = input;
  if (responses.serverInfos === undefined) return ask({ about: "serverInfos", urls, purpose: "join" });
  const token = flags.explicitCluster;
  // The cluster that was replaced may still run at other addresses. A recovered one has brokers with a name
  // of their own.
  const isTargetCluster = ({ cluster, brokerCluster }: BrokerName): boolean =>
    isRejoining
      ? brokerCluster !== cluster || cancelledRecovery(input) !== undefined
      : cluster === (token ?? cluster);
  const [newest] = newestFirst(successfulProbes(responses.serverInfos).filter(isTargetCluster));
  if (newest !== undefined) return { kind: "connect", network: toNetwork(newest, urls) };
  if (responses.callers === undefined) return ask({ about: "callers" });
  const caller = responses.callers.find(isTargetCluster);
  if (caller !== undefined)
    return { kind: "connect", network: { ...toNetwork(caller, urls), isFromIncomingConnection: true } };

  const problems = responses.serverInfos.map(toUrlProblem);
  if (isRejoining) return wait({ kind: "rejoin-silent", problems });
  const areAllFailuresFinal =
    problems.length > 0 && responses.serverInfos.every((probe) => !("problem" in probe) || probe.isPermanent);
  if (areAllFailuresFinal) return refuse({ kind: "join-refused", problems });
  if (elapsedMs < flags.joinWaitMs) return wait({ kind: "join-silent", problems, token });
  return refuse({ kind: "join-unanswered", problems });
}

/**
 * Waits until a member of `--initial-cluster` reports the name of its cluster. If the members report
 * different names, the one that equals `--initial-cluster-token` wins, or else the most frequent one.
 */
function findViaInitialCluster({ flags, responses }: StartInput, urls: readonly string[]): Step {
  if (responses.serverInfos === undefined) return ask({ about: "serverInfos", urls, purpose: "find" });
  const servers = successfulProbes(responses.serverInfos);
  const weight = ({ cluster, brokerCluster }: PeerServerInfo): number =>
    servers.filter((other) => other.brokerCluster === brokerCluster).length +
    (cluster === flags.explicitCluster ? urls.length : 0);
  const [best] = servers.toSorted((one, other) => weight(other) - weight(one));
  if (best !== undefined) return { kind: "connect", network: toNetwork(best, urls) };
  return wait({ kind: "initial-cluster-silent", problems: responses.serverInfos.map(toUrlProblem) });
}

/**
 * Sends a member that waits to join a recovered cluster back to the predecessor. That happens if the
 * predecessor has outlived the recovered cluster, and no member of the recovered cluster runs any more.
 */
function leaveCancelledRecovery(
  input: StartInput,
  current: BrokerNetwork,
  urls: readonly string[],
): Step | undefined {
  const { flags, directory, responses } = input;
  const servers = successfulProbes(responses.serverInfos).filter(
    ({ cluster }) => cluster === current.cluster,
  );
  if (isCancelled(current, input))
    return servers[0] && connectTo(toNetwork(newestFirst(servers)[0]!, urls), current);
  const report = responses.sideReports?.find(
    ({ state, about }) => state === "outlived" && about === parseClusterIdSuffix(current),
  );
  if (report === undefined || report.orderedAt < recoveryConfirmedAt(current)) return undefined;
  if (responses.notices === undefined) return ask({ about: "notices" });
  const brokers = flags.brokerClusterName(current.cluster, report.from);
  const rejoin = servers.flatMap(({ url, brokerCluster }) => (brokerCluster === brokers ? url : []));
  if (responses.notices.length > 0 || rejoin.length === 0) return undefined;
  const recovery = { clusterId: report.about, orderedAt: report.orderedAt };
  return write({
    ...withAddresses(directory.record, { rejoin }),
    cancellation: { state: "cancelled", recovery },
  });
}

/**
 * Returns the input without the brokers of a cancelled recovery. Members that wait at those brokers look like
 * a newer cluster, and would keep each other there.
 */
function withoutCancelledBrokers(input: StartInput): StartInput {
  const { responses } = input;
  if (cancelledRecovery(input) === undefined) return input;
  const serverInfos = responses.serverInfos?.filter(
    (probe) => "problem" in probe || !isCancelled(probe, input),
  );
  const callers = responses.callers?.filter((caller) => !isCancelled(caller, input));
  return {
    ...input,
    responses: { ...responses, ...(serverInfos && { serverInfos }), ...(callers && { callers }) },
  };
}

function isCancelled(brokers: BrokerIdentity, input: StartInput): boolean {
  const cancelled = cancelledRecovery(input);
  if (cancelled === undefined || parseClusterIdSuffix(brokers) !== cancelled.clusterId) return false;
  return recoveryConfirmedAt({ ancestors: [], ...brokers }) <= cancelled.orderedAt;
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
 * What is known of a cluster's brokers. An incoming connection reveals only their name, and a server info
 * also their ancestors.
 */
type BrokerIdentity = BrokerName & Partial<Pick<BrokerNetwork, "ancestors">>;

/**
 * Ranks brokers by age: a later cluster has a higher generation. Each recovery adds an ancestor, and a forced
 * or recovered cluster renames its brokers.
 */
function generationOf({ cluster, brokerCluster, ancestors = [] }: BrokerIdentity): number {
  return ancestors.length + Number(brokerCluster !== cluster);
}

function newestFirst<T extends BrokerIdentity>(names: readonly T[]): T[] {
  return names.toSorted((one, other) => generationOf(other) - generationOf(one));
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

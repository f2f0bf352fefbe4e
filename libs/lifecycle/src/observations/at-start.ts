// What a starting member can observe of other clusters. A function that returns a `HostQuery` needs that
// query's response first.
import { findAncestor, ANCESTORS_MAX, supersedes, type Lineage } from "@quorate/lineage";
import type { StartInput, HostQuery } from "../inputs";
import { lineageOf, vacatedUrls, type Identity } from "../record";
import { successfulProbes, withoutOriginals } from "./server-infos";
import { mustReactTo, toForeignMembers, selectSuccessors, type Successor } from "./successors";

/**
 * Returns the members of clusters that have replaced this member's cluster. The one that decides comes first.
 */
export function findSuccessors(input: StartInput, identity: Identity): Successor[] | HostQuery {
  const { flags, directory, responses } = input;
  const { record } = directory;
  const own = lineageOf(record, identity.clusterId);
  if (!flags.hasOwnBroker)
    return selectSuccessors(
      record.notedSuccessor ? [{ lineage: record.notedSuccessor, where: "" }] : [],
      own,
    );
  if (responses.serverInfos === undefined) return serverInfoQuery(input, identity);
  const sightings = toForeignMembers(
    withoutOriginals(successfulProbes(responses.serverInfos), record.addresses),
  );
  return selectSuccessors(sightings, own).filter((successor) => mustReactTo(successor, record, own));
}

/** Returns the query for the server info at each peer URL that this member knows. */
export function serverInfoQuery(input: StartInput, identity: Identity): HostQuery {
  return { about: "serverInfos", urls: knownUrls(input, identity), purpose: "check" };
}

/** Whether any listed peer runs in a cluster that names this member's cluster as replaced. */
export function hasSuccessorAtPeers(
  { flags, directory, responses }: StartInput,
  identity: Identity,
): boolean | HostQuery {
  if (!flags.hasOwnBroker) return false;
  if (responses.serverInfos === undefined)
    return { about: "serverInfos", urls: identity.peers, purpose: "check" };
  const own = lineageOf(directory.record, identity.clusterId);
  return selectSuccessors(toForeignMembers(successfulProbes(responses.serverInfos)), own).length > 0;
}

/**
 * Returns the address at which this very member already runs, if this data directory is a clone. Two brokers
 * of one name don't connect, so only a probe finds the original, and only before this process listens itself.
 */
export function findRunningOriginal(input: StartInput, identity: Identity): string | undefined | HostQuery {
  const { flags, directory, responses, network } = input;
  if (!flags.hasOwnBroker || network !== undefined) return undefined;
  const ownUrls = [...flags.peerUrls, ...(directory.record.addresses.own ?? [])];
  if (responses.serverInfos === undefined)
    return {
      about: "serverInfos",
      urls: [...ownUrls, ...knownUrls(input, identity)],
      purpose: "start",
      waitsFor: ownUrls,
    };
  const brokers = flags.brokerClusterName(identity.cluster, identity.clusterId);
  return successfulProbes(responses.serverInfos).find(
    ({ url, name, brokerCluster }) =>
      ownUrls.includes(url) && name === identity.name && brokerCluster === brokers,
  )?.url;
}

/**
 * Returns the peer URLs at which this member has listened at its last start. On shared brokers it listens at
 * none.
 */
export function lastListenedUrls({ flags, directory }: StartInput): readonly string[] {
  return flags.hasOwnBroker ? (directory.record.addresses.own ?? []) : [];
}

/** Whether `quorate recover` or a failover has made the cluster that this process has found. */
export function isClusterRecovered({ network, responses }: StartInput): boolean {
  const lineages = [network, ...(responses.notices ?? []).map(({ lineage }) => lineage)];
  return lineages.some((lineage) => lineage?.ancestors.length);
}

export function isClusterFailedOver({ responses: { notices = [] } }: StartInput): boolean {
  return notices.some(({ lineage }) => lineage?.ancestors[0]?.isFailover === true);
}

/**
 * Whether this process is connected to the brokers of the cluster that its flags would bootstrap. Any other
 * brokers show that the cluster has run.
 */
export function isAtBootstrapBrokers({ flags, network }: StartInput): boolean {
  return network?.brokerCluster === flags.cluster;
}

/**
 * Whether the name of the brokers shows that their cluster was forced or recovered. It doesn't show which of
 * the two.
 */
export function isAtRenamedBrokers({ network }: StartInput): boolean {
  return network?.brokerCluster !== network?.cluster;
}

/**
 * Returns the input without what a recovery has made obsolete. On shared brokers, a member sees the replaced
 * cluster beside the new one, and the `--cluster-id` of a raft-node still names the cluster from before all
 * recoveries.
 */
export function withoutReplacedClusters(input: StartInput): StartInput {
  const { flags, directory, responses } = input;
  if (flags.hasOwnBroker) return input;
  const notices = responses.notices?.filter(({ lineage }) => !isSuperseded(lineage, input));
  const current = { ...input, responses: notices === undefined ? responses : { ...responses, notices } };
  const successor = findSuccessorOfExplicitId(current);
  if (successor === undefined) return current;
  // If the data belong to a successor, `--force-new-cluster` is a leftover. Obeying it would skip the checks
  // of a normal start, and the member would restart for ever.
  const forceNewCluster = flags.forceNewCluster && directory.record.membership.state !== "active";
  const explicitIds = { ...flags.explicitIds!, clusterId: successor.clusterId };
  return { ...current, flags: { ...flags, forceNewCluster, explicitIds } };
}

function findSuccessorOfExplicitId({
  flags,
  directory: { record },
  responses,
}: StartInput): Lineage | undefined {
  const { explicitIds, forceNewCluster } = flags;
  if (explicitIds === undefined) return undefined;
  const replacesExplicitId = (lineage: Lineage | undefined): boolean =>
    lineage !== undefined && findAncestor(lineage, explicitIds) !== undefined;
  if (record.membership.state !== "active")
    return responses.notices?.map(({ lineage }) => lineage).find(replacesExplicitId);
  // After many recoveries the lineage may have dropped the given id. The member id still tells whether these
  // are the right data.
  const mayHaveDroppedId = record.lineage?.ancestors.length === ANCESTORS_MAX && !forceNewCluster;
  return replacesExplicitId(record.lineage) || mayHaveDroppedId ? record.lineage : undefined;
}

function isSuperseded(
  lineage: Lineage | undefined,
  { responses: { notices = [] }, directory }: StartInput,
): boolean {
  const knownLineages = [directory.record.notedSuccessor, ...notices.map((notice) => notice.lineage)];
  // A member that has not met the successor yet doesn't know that its cluster has outlived it. A peer of it
  // may.
  const bestInformed =
    knownLineages.find(
      (candidate) => candidate?.outlived !== undefined && candidate.clusterId === lineage?.clusterId,
    ) ?? lineage;
  return (
    bestInformed !== undefined &&
    knownLineages.some((other) => other !== undefined && supersedes(other, bestInformed))
  );
}

function knownUrls({ flags, directory }: StartInput, { peers }: Identity): string[] {
  const { addresses } = directory.record;
  return [...peers, ...flags.seedPeerUrls, ...(addresses.formerPeers ?? []), ...vacatedUrls(addresses)];
}

// Functions that tell a starting member about other clusters. If one of them lacks information, it returns a
// `HostQuery`. The caller must run that query and call the function again.
import { findAncestor, ANCESTORS_MAX, supersedes, type Lineage } from "@quorate/lineage";
import type { StartInput, HostQuery } from "../inputs";
import { lineageOf, vacatedUrls, type Identity } from "../record";
import { successfulProbes, withoutOriginals } from "./server-infos";
import { mustReactTo, toForeignMembers, selectSuccessors, type Successor } from "./successors";

/**
 * Returns the visible members of successor clusters: the clusters that a recovery has created to replace this
 * member's cluster. They are sorted by relevance, and the caller reacts to the first one.
 */
export function findSuccessors(startInput: StartInput, identity: Identity): Successor[] | HostQuery {
  const { flags, directory, responses } = startInput;
  const { record } = directory;
  const ownLineage = lineageOf(record, identity.clusterId);
  if (!flags.hasOwnBroker)
    return selectSuccessors(
      record.notedSuccessor ? [{ lineage: record.notedSuccessor, where: "" }] : [],
      ownLineage,
    );
  if (responses.serverInfos === undefined) return serverInfoQuery(startInput, identity);
  const visibleMembers = toForeignMembers(
    withoutOriginals(successfulProbes(responses.serverInfos), record.addresses),
  );
  return selectSuccessors(visibleMembers, ownLineage).filter((successor) =>
    mustReactTo(successor, record, ownLineage),
  );
}

/** Returns the query for the server info at each peer URL that this member knows. */
export function serverInfoQuery(startInput: StartInput, identity: Identity): HostQuery {
  return { about: "serverInfos", urls: knownUrls(startInput, identity), purpose: "check" };
}

/**
 * Whether any listed peer now runs in a successor cluster, which is a cluster that a recovery has created to
 * replace this member's cluster.
 */
export function hasSuccessorAtPeers(
  { flags, directory, responses }: StartInput,
  identity: Identity,
): boolean | HostQuery {
  if (!flags.hasOwnBroker) return false;
  if (responses.serverInfos === undefined)
    return { about: "serverInfos", urls: identity.peers, purpose: "check" };
  const ownLineage = lineageOf(directory.record, identity.clusterId);
  return selectSuccessors(toForeignMembers(successfulProbes(responses.serverInfos)), ownLineage).length > 0;
}

/**
 * Checks whether this data directory is a copy of a running member's directory, and returns that member's
 * peer URL if so. Only a probe can find that member, because its broker has the same server name and so won't
 * connect to this one. The probe must run before this process starts to listen.
 */
export function findRunningOriginal(
  startInput: StartInput,
  identity: Identity,
): string | undefined | HostQuery {
  const { flags, directory, responses, network } = startInput;
  if (!flags.hasOwnBroker || network !== undefined) return undefined;
  const ownUrls = [...flags.peerUrls, ...(directory.record.addresses.own ?? [])];
  if (responses.serverInfos === undefined)
    return {
      about: "serverInfos",
      urls: [...ownUrls, ...knownUrls(startInput, identity)],
      purpose: "start",
      urlsWithLongTimeout: ownUrls,
    };
  const ownBrokerCluster = flags.brokerClusterName(identity.cluster, identity.clusterId);
  return successfulProbes(responses.serverInfos).find(
    ({ url, name, brokerCluster }) =>
      ownUrls.includes(url) && name === identity.name && brokerCluster === ownBrokerCluster,
  )?.url;
}

/**
 * Returns the peer URLs at which this member listened at its last start. A member that uses external brokers
 * listens at no peer URL.
 */
export function lastListenedUrls({ flags, directory }: StartInput): readonly string[] {
  return flags.hasOwnBroker ? (directory.record.addresses.own ?? []) : [];
}

/** Whether the cluster that this process has found was created by `quorate recover` or by a site failover. */
export function isClusterRecovered({ network, responses }: StartInput): boolean {
  const lineages = [network, ...(responses.notices ?? []).map(({ lineage }) => lineage)];
  return lineages.some((lineage) => lineage?.ancestors.length);
}

export function isClusterFailedOver({ responses: { notices = [] } }: StartInput): boolean {
  return notices.some(({ lineage }) => lineage?.ancestors[0]?.isFailover === true);
}

/**
 * Whether this process is connected to the brokers that a newly bootstrapped cluster would use. A different
 * NATS cluster name proves that the cluster has run before.
 */
export function isAtBootstrapBrokers({ flags, network }: StartInput): boolean {
  return network?.brokerCluster === flags.cluster;
}

/**
 * Whether the NATS cluster name differs from the cluster name. That is so after `--force-new-cluster` and
 * after a recovery, and the name doesn't show which of the two happened.
 */
export function isAtRenamedBrokers({ network }: StartInput): boolean {
  return network?.brokerCluster !== network?.cluster;
}

/**
 * Returns the input without information about clusters that a recovery has replaced. Such information occurs
 * only with external brokers, which the old and the new cluster share. Two things change:
 * - The leader notices of the replaced cluster are dropped.
 * - A raft-node's `--cluster-id`, which still names the original cluster, is replaced by the current id.
 */
export function withoutReplacedClusters(startInput: StartInput): StartInput {
  const { flags, directory, responses } = startInput;
  if (flags.hasOwnBroker) return startInput;
  const notices = responses.notices?.filter(({ lineage }) => !isSuperseded(lineage, startInput));
  const filteredInput = {
    ...startInput,
    responses: notices === undefined ? responses : { ...responses, notices },
  };
  const successorLineage = findSuccessorOfExplicitId(filteredInput);
  if (successorLineage === undefined) return filteredInput;
  // If the data already belong to the cluster that a recovery created, `--force-new-cluster` is left over
  // from an earlier start. Obeying the flag would skip the checks of a normal start, and the member would
  // restart for ever.
  const forceNewCluster = flags.forceNewCluster && directory.record.membership.state !== "active";
  const explicitIds = { ...flags.explicitIds!, clusterId: successorLineage.clusterId };
  return { ...filteredInput, flags: { ...flags, forceNewCluster, explicitIds } };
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
  // A lineage lists at most `ANCESTORS_MAX` replaced clusters. After many recoveries, it may no longer list
  // the cluster in `--cluster-id`. So a full list is accepted without that id. The member id still shows
  // whether these are the right data.
  const mayHaveDroppedOldClusterId = record.lineage?.ancestors.length === ANCESTORS_MAX && !forceNewCluster;
  return replacesExplicitId(record.lineage) || mayHaveDroppedOldClusterId ? record.lineage : undefined;
}

function isSuperseded(
  lineage: Lineage | undefined,
  { responses: { notices = [] }, directory }: StartInput,
): boolean {
  const knownLineages = [directory.record.notedSuccessor, ...notices.map((notice) => notice.lineage)];
  // A cluster that has kept taking writes after a recovery is not replaced by that recovery. Its lineage
  // records this in the field `outlived`. Some members of that cluster may not have the field yet, so a
  // lineage that has it is preferred.
  const bestInformedLineage =
    knownLineages.find(
      (candidate) => candidate?.outlived !== undefined && candidate.clusterId === lineage?.clusterId,
    ) ?? lineage;
  return (
    bestInformedLineage !== undefined &&
    knownLineages.some((other) => other !== undefined && supersedes(other, bestInformedLineage))
  );
}

function knownUrls({ flags, directory }: StartInput, { peers }: Identity): string[] {
  const { addresses } = directory.record;
  return [...peers, ...flags.seedPeerUrls, ...(addresses.formerPeers ?? []), ...vacatedUrls(addresses)];
}

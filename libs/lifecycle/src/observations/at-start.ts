// What a starting member can observe of other clusters. If a function returns a `HostQuery`, the caller must
// run that query and call the function again.
import { findAncestor, ANCESTORS_MAX, supersedes, type Lineage } from "@quorate/lineage";
import type { StartInput, HostQuery } from "../inputs";
import { lineageOf, vacatedUrls, type Identity } from "../record";
import { successfulProbes, withoutOriginals } from "./server-infos";
import { mustReactTo, toForeignMembers, selectSuccessors, type Successor } from "./successors";

/**
 * Returns the visible members of successor clusters: the clusters that a recovery has created to replace this
 * member's cluster. The member to act on comes first.
 */
export function findSuccessors(input: StartInput, identity: Identity): Successor[] | HostQuery {
  const { flags, directory, responses } = input;
  const { record } = directory;
  const ownLineage = lineageOf(record, identity.clusterId);
  if (!flags.hasOwnBroker)
    return selectSuccessors(
      record.notedSuccessor ? [{ lineage: record.notedSuccessor, where: "" }] : [],
      ownLineage,
    );
  if (responses.serverInfos === undefined) return serverInfoQuery(input, identity);
  const visibleMembers = toForeignMembers(
    withoutOriginals(successfulProbes(responses.serverInfos), record.addresses),
  );
  return selectSuccessors(visibleMembers, ownLineage).filter((successor) =>
    mustReactTo(successor, record, ownLineage),
  );
}

/** Returns the query for the server info at each peer URL that this member knows. */
export function serverInfoQuery(input: StartInput, identity: Identity): HostQuery {
  return { about: "serverInfos", urls: knownUrls(input, identity), purpose: "check" };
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
 * Checks whether this data directory is a clone of a member that is running, and returns that member's peer
 * URL if so. Two brokers with the same server name don't connect, so only a probe can find the original. The
 * probe must run before this process listens itself.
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
 * Returns the input without what a recovery has made obsolete. This matters only with external brokers, where
 * two things are corrected. The leader notices of the replaced cluster, which arrive beside those of the new
 * cluster, are dropped. And a raft-node's `--cluster-id`, which still names the original cluster, is replaced
 * by the current id.
 */
export function withoutReplacedClusters(input: StartInput): StartInput {
  const { flags, directory, responses } = input;
  if (flags.hasOwnBroker) return input;
  const notices = responses.notices?.filter(({ lineage }) => !isSuperseded(lineage, input));
  const filteredInput = {
    ...input,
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
  // A lineage lists at most `ANCESTORS_MAX` replaced clusters, so after many recoveries it may no longer list
  // the id in `--cluster-id`. The member id still shows whether these are the right data.
  const mayHaveDroppedId = record.lineage?.ancestors.length === ANCESTORS_MAX && !forceNewCluster;
  return replacesExplicitId(record.lineage) || mayHaveDroppedId ? record.lineage : undefined;
}

function isSuperseded(
  lineage: Lineage | undefined,
  { responses: { notices = [] }, directory }: StartInput,
): boolean {
  const knownLineages = [directory.record.notedSuccessor, ...notices.map((notice) => notice.lineage)];
  // A cluster that has kept taking writes after a recovery is not replaced by it, and records that in
  // `outlived`. Not every member of the cluster knows this yet, so prefer the lineage of a member that does.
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

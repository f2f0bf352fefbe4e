// Each `connect...` function in this file returns the startup step that connects to the right brokers. It
// returns `undefined` if the process is connected to them already.
import type { Lineage } from "@quorate/lineage";
import type { StartInput, BrokerNetwork } from "../inputs";
import { successfulProbes, serverInfoQuery, safeUrlsToDial } from "../observations";
import { lineageOf, mayBeClone, vacatedUrls, type Identity } from "../record";
import { ask, type Step } from "../step";

export function connectTo(target: BrokerNetwork, current: BrokerNetwork | undefined): Step | undefined {
  return target.brokerCluster === current?.brokerCluster ? undefined : { kind: "connect", network: target };
}

/** Connects a member that knows its cluster to that cluster's brokers. */
export function connectAsMember(startInput: StartInput, identity: Identity): Step | undefined {
  const targetNetwork = networkForMember(startInput, identity);
  // A member that may be a clone (started from a copied disk) dials only peers that have responded to its
  // probe. Another peer may respond later, while the member waits to be healed. The member must then
  // reconnect, so that its broker dials that peer too.
  const hasNewlyAllowedPeer = startInput.network?.blockedUrls?.some(
    (url) => targetNetwork.blockedUrls?.includes(url) === false && targetNetwork.peers.includes(url),
  );
  return connectTo(targetNetwork, hasNewlyAllowedPeer === true ? undefined : startInput.network);
}

/**
 * Connects a member that starts at a new address, and so may be a clone (started from a copied disk). The
 * member first probes the peer URLs that it knows, because a clone must not dial the cluster that it was
 * copied from.
 */
export function connectAsPossibleClone(startInput: StartInput, identity: Identity): Step | undefined {
  if (startInput.responses.serverInfos === undefined) return ask(serverInfoQuery(startInput, identity));
  return connectAsMember(startInput, identity);
}

/**
 * Connects a member to the brokers of the new cluster that `--force-new-cluster` creates. `identity` has the
 * new cluster's ids.
 */
export function connectAsForced(startInput: StartInput, identity: Identity): Step | undefined {
  return connectTo(networkForMember(startInput, identity), startInput.network);
}

/** Connects a member that is taking over the data of a stopped etcd. */
export function connectForTakeover({ network }: StartInput, { cluster, peers }: Identity): Step | undefined {
  return connectTo({ cluster, brokerCluster: cluster, ancestors: [], peers }, network);
}

/**
 * Reconfigures the embedded broker of a new member with what the member has learned from its peers: the
 * clusters that its cluster has replaced (`ancestors`), and the peer URLs that it must not dial.
 */
export function updateOwnBroker(
  { flags, directory, network }: StartInput,
  { ancestors }: Lineage,
): Step | undefined {
  if (!flags.hasOwnBroker || network === undefined) return undefined;
  // The member has just learned its cluster's ancestors: the clusters that it has replaced in recoveries. A
  // member lacks them at first if it found its cluster through an incoming connection. The broker must
  // announce the ancestors, so that returning members of those old clusters learn of the recovery.
  if (network.ancestors.length === 0 && ancestors.length > 0)
    return { kind: "connect", network: { ...network, ancestors } };
  // If this cluster was cloned from copied disks, the flags that `member add` printed contain addresses of
  // the original cluster's members. The broker must stop dialing those addresses.
  const { peers, blockedUrls = [] } = network;
  const dialedUrls = [...flags.seedPeerUrls, ...peers].filter((url) => !blockedUrls.includes(url));
  const originalClusterUrls = vacatedUrls(directory.record.addresses).filter((url) =>
    dialedUrls.includes(url),
  );
  if (originalClusterUrls.length === 0) return undefined;
  return { kind: "connect", network: { ...network, blockedUrls: [...blockedUrls, ...originalClusterUrls] } };
}

function networkForMember(
  { flags, directory: { record }, responses }: StartInput,
  identity: Identity,
): BrokerNetwork {
  const { cluster, clusterId } = identity;
  const { addresses } = record;
  const brokerCluster = flags.brokerClusterName(cluster, clusterId);
  const peers = [...identity.peers, ...(addresses.formerPeers ?? [])];
  const network = { cluster, brokerCluster, ancestors: lineageOf(record, clusterId).ancestors, peers };
  if (!mayBeClone(addresses)) return network;
  const allowedUrls = safeUrlsToDial(
    identity.peers,
    successfulProbes(responses.serverInfos),
    addresses,
    brokerCluster,
  );
  return {
    ...network,
    blockedUrls: [...peers, ...vacatedUrls(addresses)].filter((url) => !allowedUrls.includes(url)),
  };
}

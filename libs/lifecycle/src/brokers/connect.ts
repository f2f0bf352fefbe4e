// Each function returns the step that connects to the right brokers, or `undefined` if the process is
// connected to them already.
import type { Lineage } from "@quorate/lineage";
import type { StartInput, BrokerNetwork } from "../inputs";
import { successfulProbes, serverInfoQuery, safeUrlsToDial } from "../observations";
import { lineageOf, mayBeClone, vacatedUrls, type Identity } from "../record";
import { ask, type Step } from "../step";

export function connectTo(target: BrokerNetwork, current: BrokerNetwork | undefined): Step | undefined {
  return target.brokerCluster === current?.brokerCluster ? undefined : { kind: "connect", network: target };
}

/** Connects a member that knows its cluster to that cluster's brokers. */
export function connectAsMember(input: StartInput, identity: Identity): Step | undefined {
  const target = networkForMember(input, identity);
  // A possible clone avoids peers that haven't responded. They may respond later, while it waits to be
  // healed, and then it must reconnect.
  const hasGainedPeer = input.network?.blockedUrls?.some(
    (url) => target.blockedUrls?.includes(url) === false && target.peers.includes(url),
  );
  return connectTo(target, hasGainedPeer === true ? undefined : input.network);
}

/**
 * Connects a member at a new address. It first finds out who answers, because it must not call its original.
 */
export function connectAsPossibleClone(input: StartInput, identity: Identity): Step | undefined {
  if (input.responses.serverInfos === undefined) return ask(serverInfoQuery(input, identity));
  return connectAsMember(input, identity);
}

/** Connects a member that `--force-new-cluster` gives this new identity. */
export function connectAsForced(input: StartInput, identity: Identity): Step | undefined {
  return connectTo(networkForMember(input, identity), input.network);
}

/** Connects a member that takes over from etcd. */
export function connectForTakeover({ network }: StartInput, { cluster, peers }: Identity): Step | undefined {
  return connectTo({ cluster, brokerCluster: cluster, ancestors: [], peers }, network);
}

/**
 * Reconfigures the embedded broker of a new member with what the member has learned from its peers:
 * ancestors, and addresses to avoid.
 */
export function updateOwnBroker(
  { flags, directory, network }: StartInput,
  { ancestors }: Lineage,
): Step | undefined {
  if (!flags.hasOwnBroker || network === undefined) return undefined;
  // A member that found its cluster through an incoming connection didn't know the ancestors then. Its broker
  // must announce them to returning members.
  if (network.ancestors.length === 0 && ancestors.length > 0)
    return { kind: "connect", network: { ...network, ancestors } };
  // In a clone of a cluster, `member add` prints the addresses of the originals. The broker must stop dialing
  // them.
  const { peers, blockedUrls = [] } = network;
  const dialedUrls = [...flags.seedPeerUrls, ...peers].filter((url) => !blockedUrls.includes(url));
  const originals = vacatedUrls(directory.record.addresses).filter((url) => dialedUrls.includes(url));
  if (originals.length === 0) return undefined;
  return { kind: "connect", network: { ...network, blockedUrls: [...blockedUrls, ...originals] } };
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

// Each function returns the step that connects, or `undefined` if the process is connected as it should be.
import type { Lineage } from "@quorate/lineage";
import type { Facts, Network } from "../facts";
import { greeted, safeUrls } from "../observations";
import { lineageOf, mayBeClone, vacatedUrls, type Identity } from "../record";
import type { Step } from "../step";

export function connectTo(wanted: Network, present: Network | undefined): Step | undefined {
  return wanted.brokerCluster === present?.brokerCluster ? undefined : { kind: "connect", network: wanted };
}

/** Connects a member that knows its cluster. */
export function connectAs(facts: Facts, identity: Identity): Step | undefined {
  const wanted = networkOf(facts, identity);
  // A possible clone avoids peers that haven't answered. They may answer later, while it waits for a healing.
  const hasGainedPeer = facts.network?.avoided?.some(
    (url) => wanted.avoided?.includes(url) === false && wanted.peers.includes(url),
  );
  return connectTo(wanted, hasGainedPeer === true ? undefined : facts.network);
}

/** Connects a member that `--force-new-cluster` gives this new identity. */
export function connectAsForced(facts: Facts, identity: Identity): Step | undefined {
  return connectTo(networkOf(facts, identity), facts.network);
}

/** Connects a member that takes over from etcd. */
export function connectForTakeover({ network }: Facts, { cluster, peers }: Identity): Step | undefined {
  return connectTo({ cluster, brokerCluster: cluster, ancestors: [], peers }, network);
}

/** Gives the broker of a new member what that has learned from its peers. */
export function updateOwnBroker({ flags, folder, network }: Facts, { ancestors }: Lineage): Step | undefined {
  if (!flags.hasOwnBroker || network === undefined) return undefined;
  // A member that has found its cluster through a call didn't know the ancestors then. Its broker must tell them to returning members.
  if (network.ancestors.length === 0 && ancestors.length > 0)
    return { kind: "connect", network: { ...network, ancestors } };
  // In a clone of a cluster, `member add` prints the addresses of the originals. The broker must stop calling them.
  const { peers, avoided = [] } = network;
  const called = [...flags.givenPeers, ...peers].filter((url) => !avoided.includes(url));
  const originals = vacatedUrls(folder.record.addresses).filter((url) => called.includes(url));
  if (originals.length === 0) return undefined;
  return { kind: "connect", network: { ...network, avoided: [...avoided, ...originals] } };
}

function networkOf({ flags, folder: { record }, heard }: Facts, identity: Identity): Network {
  const { cluster, clusterId } = identity;
  const { addresses } = record;
  const brokerCluster = flags.brokersOf(cluster, clusterId);
  const peers = [...identity.peers, ...(addresses.formerPeers ?? [])];
  const network = { cluster, brokerCluster, ancestors: lineageOf(record, clusterId).ancestors, peers };
  if (!mayBeClone(addresses)) return network;
  const safe = safeUrls(identity.peers, greeted(heard.greetings), addresses, brokerCluster);
  return { ...network, avoided: [...peers, ...vacatedUrls(addresses)].filter((url) => !safe.includes(url)) };
}

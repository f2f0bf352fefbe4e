import { parseHexId } from "@quorate/base";
import type { QueryResponses, BrokerName, PeerServerInfo } from "../inputs";
import { vacatedUrls, type Addresses } from "../record";

/** Returns the server infos of the probes that succeeded. */
export function successfulProbes(probes: QueryResponses["serverInfos"] = []): PeerServerInfo[] {
  return probes.filter((probe) => "brokerCluster" in probe);
}

/** Returns the id of a forced or recovered cluster, which is the suffix of its brokers' NATS cluster name. */
export function parseClusterIdSuffix({ cluster, brokerCluster }: BrokerName): bigint | undefined {
  return brokerCluster === cluster ? undefined : parseHexId(brokerCluster.slice(cluster.length + 1));
}

/**
 * Drops the server infos that came from vacated addresses, the peer URLs that members have moved away from.
 * If this cluster is a clone (started from copied disks), the original cluster answers at those URLs. A
 * recovery or a split brain of the original doesn't concern the clone.
 */
export function withoutOriginals(
  serverInfos: readonly PeerServerInfo[],
  addresses: Addresses,
): PeerServerInfo[] {
  return serverInfos.filter(({ url }) => !vacatedUrls(addresses).includes(url));
}

/**
 * Checks whether a member of this cluster still answers at a vacated address (a peer URL that a member has
 * moved away from), and returns that URL. If one does, this member's data are a clone, and the member that
 * answers is an original.
 */
export function findOriginal(
  serverInfos: readonly PeerServerInfo[],
  addresses: Addresses,
  brokerCluster: string,
): string | undefined {
  const vacated = vacatedUrls(addresses);
  return serverInfos.find((info) => info.brokerCluster === brokerCluster && vacated.includes(info.url))?.url;
}

/**
 * Returns the peer URLs that the broker may dial while this member may be a clone. If the original cluster
 * answers, there are none.
 *
 * @param listedUrls The peers' URLs in the member list. Other URLs are never safe, because a member there may
 *   have joined the original cluster after the clone was made.
 */
export function safeUrlsToDial(
  listedUrls: readonly string[],
  serverInfos: readonly PeerServerInfo[],
  addresses: Addresses,
  brokerCluster: string,
): string[] {
  if (findOriginal(serverInfos, addresses, brokerCluster) !== undefined) return [];
  return listedUrls.filter((url) =>
    serverInfos.some((info) => info.url === url && info.brokerCluster === brokerCluster),
  );
}

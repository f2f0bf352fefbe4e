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
 * Drops the server infos from vacated addresses. A recovery or a split brain of the original doesn't concern
 * its clone.
 */
export function withoutOriginals(
  serverInfos: readonly PeerServerInfo[],
  addresses: Addresses,
): PeerServerInfo[] {
  return serverInfos.filter(({ url }) => !vacatedUrls(addresses).includes(url));
}

/**
 * Returns the vacated address at which a member of this cluster answers. These data are then a clone, and
 * that member is an original.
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
 * Returns the addresses that the broker of a possible clone may dial.
 *
 * @param listed The listed addresses of its peers. A member at any other address may have joined the original
 *   after the clone was made.
 */
export function safeUrlsToDial(
  listed: readonly string[],
  serverInfos: readonly PeerServerInfo[],
  addresses: Addresses,
  brokerCluster: string,
): string[] {
  if (findOriginal(serverInfos, addresses, brokerCluster) !== undefined) return [];
  return listed.filter((url) =>
    serverInfos.some((info) => info.url === url && info.brokerCluster === brokerCluster),
  );
}

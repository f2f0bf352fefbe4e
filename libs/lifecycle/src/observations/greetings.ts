import { parseHexId } from "@quorate/base";
import type { QueryResponses, BrokerName, Greeting } from "../facts";
import { vacatedUrls, type Addresses } from "../record";

/** Returns the server infos of the probes that succeeded. */
export function greeted(probes: QueryResponses["greetings"] = []): Greeting[] {
  return probes.filter((probe) => "brokerCluster" in probe);
}

/** Returns the id of a forced or recovered cluster, which is the suffix of its brokers' NATS cluster name. */
export function clusterIdIn({ cluster, brokerCluster }: BrokerName): bigint | undefined {
  return brokerCluster === cluster ? undefined : parseHexId(brokerCluster.slice(cluster.length + 1));
}

/** Drops the server infos from vacated addresses. A recovery or a split brain of the original doesn't concern its clone. */
export function withoutOriginals(greetings: readonly Greeting[], addresses: Addresses): Greeting[] {
  return greetings.filter(({ url }) => !vacatedUrls(addresses).includes(url));
}

/** Returns the vacated address at which a member of this cluster answers. These data are then a clone, and that member is an original. */
export function findOriginal(
  greetings: readonly Greeting[],
  addresses: Addresses,
  brokerCluster: string,
): string | undefined {
  const vacated = vacatedUrls(addresses);
  return greetings.find((info) => info.brokerCluster === brokerCluster && vacated.includes(info.url))?.url;
}

/**
 * Returns the addresses that the broker of a possible clone may dial.
 *
 * @param listed The listed addresses of its peers. A member at any other address may have joined the original after the clone was made.
 */
export function safeUrls(
  listed: readonly string[],
  greetings: readonly Greeting[],
  addresses: Addresses,
  brokerCluster: string,
): string[] {
  if (findOriginal(greetings, addresses, brokerCluster) !== undefined) return [];
  return listed.filter((url) =>
    greetings.some((info) => info.url === url && info.brokerCluster === brokerCluster),
  );
}

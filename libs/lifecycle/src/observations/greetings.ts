import { parseHexId } from "@quorate/base";
import type { Answers, BrokerName, Greeting } from "../facts";
import { vacatedUrls, type Addresses } from "../record";

/** Returns the greetings that came from members. */
export function greeted(greetings: Answers["greetings"] = []): Greeting[] {
  return greetings.filter((greeting) => "brokerCluster" in greeting);
}

/** Returns the id of a forced or recovered cluster, which ends the name of its brokers. */
export function clusterIdIn({ cluster, brokerCluster }: BrokerName): bigint | undefined {
  return brokerCluster === cluster ? undefined : parseHexId(brokerCluster.slice(cluster.length + 1));
}

/** Leaves out whoever answers at a vacated address. A recovery or a split brain of the original doesn't concern its clone. */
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
  return greetings.find((one) => one.brokerCluster === brokerCluster && vacated.includes(one.url))?.url;
}

/**
 * Returns the addresses that the broker of a possible clone may call.
 *
 * @param listed Those of its peers. Whoever answers elsewhere may have joined the original after the clone was made.
 */
export function safeUrls(
  listed: readonly string[],
  greetings: readonly Greeting[],
  addresses: Addresses,
  brokerCluster: string,
): string[] {
  if (findOriginal(greetings, addresses, brokerCluster) !== undefined) return [];
  return listed.filter((url) =>
    greetings.some((one) => one.url === url && one.brokerCluster === brokerCluster),
  );
}

import { parseHexId } from "@quorate/base";
import type { Answers, Greeting, BrokerName } from "./facts";
import { ancestorIn, type Ancestor, type ClusterIdentity } from "./lineage";

/** Returns the greetings that came from members. */
export function greeted(greetings: Answers["greetings"]): Greeting[] {
  return greetings.filter((greeting) => "brokerCluster" in greeting);
}

/** Returns the peers whose cluster replaces `clusterIdentity`. Those of a failover come first, then those that know the fork. */
export function successorsAmong(
  greetings: Answers["greetings"],
  clusterIdentity: ClusterIdentity,
): (Greeting & { readonly replaced: Ancestor })[] {
  return greeted(greetings)
    .flatMap((greeting) => {
      const replaced = ancestorIn(greeting, clusterIdentity);
      return replaced === undefined ? [] : [{ ...greeting, replaced }];
    })
    .sort((a, b) => rankOf(a.replaced) - rankOf(b.replaced));
}

function rankOf({ isFailover, fork }: Ancestor): number {
  if (isFailover === true) return 0;
  return fork === undefined ? 2 : 1;
}

/** Returns the id of a forced, recovered or failed-over cluster, which ends the name of its brokers. */
export function clusterIdIn({ cluster, brokerCluster }: BrokerName): bigint | undefined {
  return brokerCluster === cluster ? undefined : parseHexId(brokerCluster.slice(cluster.length + 1));
}

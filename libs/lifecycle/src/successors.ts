import { parseHexId } from "@quorate/base";
import type { Answers, Greeting, BrokerName } from "./facts";
import {
  hasOutlived,
  orderedAt,
  rankedBy,
  replacementOf,
  supersedes,
  type Ancestor,
  type Lineage,
} from "./lineage";

/** A member of another cluster. */
export interface Met {
  /** Its peer URL. On shared brokers, its name. */
  readonly url: string;
  readonly lineage: Lineage;
}

/** A member of a cluster that the operator has put in the place of this one. */
export interface MetSuccessor extends Met {
  readonly replaced: Ancestor;
}

/** Returns the greetings that came from members. */
export function greeted(greetings: Answers["greetings"]): Greeting[] {
  return greetings.filter((greeting) => "brokerCluster" in greeting);
}

export function metAt(greetings: Answers["greetings"]): Met[] {
  return greeted(greetings).map((greeting) => ({
    url: greeting.url,
    lineage: { clusterId: clusterIdIn(greeting) ?? 0n, ancestors: greeting.ancestors },
  }));
}

/**
 * Returns those whose cluster replaces `own`. The newest cluster comes first, and there the member that knows the latest order. Clusters
 * that `own` has outlived come last, or they would hide an order that it has yet to answer.
 */
export function successorsAmong(met: readonly Met[], own: Lineage): MetSuccessor[] {
  const successors = met
    .flatMap((one) => {
      const replaced = replacementOf(one.lineage, own);
      return replaced === undefined ? [] : [{ ...one, replaced }];
    })
    .sort(
      (a, b) =>
        Number(a.replaced.fork === undefined) - Number(b.replaced.fork === undefined) ||
        (b.replaced.replacedAt ?? 0) - (a.replaced.replacedAt ?? 0) ||
        orderedAt(b.lineage) - orderedAt(a.lineage),
    );
  return rankedBy(successors, (one, other) => supersedes(one.lineage, other.lineage)).sort(
    (a, b) => Number(hasOutlived(own, a.lineage)) - Number(hasOutlived(own, b.lineage)),
  );
}

/** Returns the id of a forced or recovered cluster, which ends the name of its brokers. */
export function clusterIdIn({ cluster, brokerCluster }: BrokerName): bigint | undefined {
  return brokerCluster === cluster ? undefined : parseHexId(brokerCluster.slice(cluster.length + 1));
}

import type { Answers, Greeting } from "./facts";
import { ancestorIn, type Ancestor, type ClusterIdentity } from "./lineage";

/** Returns the greetings that came from members. */
export function greeted(greetings: Answers["greetings"]): Greeting[] {
  return greetings.filter((greeting) => "brokerCluster" in greeting);
}

/** Returns the peers whose cluster replaces `clusterIdentity`. Those that know the fork come first. */
export function successorsAmong(
  greetings: Answers["greetings"],
  clusterIdentity: ClusterIdentity,
): (Greeting & { readonly replaced: Ancestor })[] {
  return greeted(greetings)
    .flatMap((greeting) => {
      const replaced = ancestorIn(greeting, clusterIdentity);
      return replaced === undefined ? [] : [{ ...greeting, replaced }];
    })
    .sort((a, b) => Number(a.replaced.fork === undefined) - Number(b.replaced.fork === undefined));
}

import type { BrokerName, Facts, Greeting, Network } from "./facts";
import { orderedAt } from "./lineage";
import { ask, connectTo, refuse, type Step } from "./step";
import { clusterIdIn, greeted } from "./successors";

/**
 * Connects a member without data to the brokers of its cluster. As in etcd, the token counts only for a new cluster, so the name may
 * come from the other members.
 *
 * @returns `undefined` once the member is where it belongs.
 */
export function findNetwork(given: Facts): Step | undefined {
  const facts = withoutCancelled(given);
  const { flags, folder, heard, network } = facts;
  const { record } = folder;
  const own = { cluster: flags.cluster, brokerCluster: flags.cluster, ancestors: [], peers: [] };
  if (!flags.hasOwnBroker || record.agreement !== undefined) return connectTo(own, network);
  const urls = [...(record.rejoin ?? []), ...flags.givenPeers];
  const isFounder = flags.whenEmpty === "found" && !flags.mustJoin && record.rejoin === undefined;
  if (network === undefined && (flags.mustJoin || record.rejoin !== undefined))
    return findToJoin(facts, urls);
  if (network === undefined && !isFounder && urls.length > 0) return findListed(facts, urls);

  // The cluster may have been forced or recovered while this member was away, or while it waits.
  if (heard.greetings === undefined) return ask({ about: "greetings", urls, purpose: "check" });
  if (heard.callers === undefined) return ask({ about: "callers" });
  const present: Network = network ?? own;
  const back = leaveCancelled(facts, present, urls);
  if (back !== undefined) return back;
  const named = [...greeted(heard.greetings), ...(isFounder ? heard.callers : [])].filter(
    ({ cluster }) => cluster === present.cluster,
  );
  const [best] = newestFirst(named);
  const successors = greeted(heard.greetings).filter(
    ({ brokerCluster, ancestors }) => ancestors.length > 0 && brokerCluster === best?.brokerCluster,
  );
  // From now on this founder begins no cluster, even if the recovered one is down at its next start.
  if (isFounder && successors.length > 0)
    return { kind: "write", record: { ...record, rejoin: successors.map(({ url }) => url) } };
  if (best === undefined) return connectTo(present, network);
  const gain = ageOf(best) - ageOf(present);
  if (gain > 0) return connectTo(networkAt(best, urls), network);
  // The brokers that were found are not newer than the present ones. Only some members may change to older brokers: there a founder could
  // begin an empty cluster, and a former member could join the cluster that was replaced.
  const mayLeave = gain === 0 || (!isFounder && record.rejoin === undefined);
  if (!mayLeave || named.some(({ brokerCluster }) => brokerCluster === present.brokerCluster))
    return connectTo(present, network);
  if (network !== undefined && heard.notices === undefined) return ask({ about: "notices" });
  return connectTo(heard.notices?.length ? present : networkAt(best, urls), network);
}

/** Members that wait at the brokers of a cancelled recovery look like a newer cluster, and would keep each other there. */
function withoutCancelled(facts: Facts): Facts {
  const { folder, heard } = facts;
  if (folder.record.cancelled === undefined) return facts;
  const greetings = heard.greetings?.filter((one) => "problem" in one || !isCancelled(one, facts));
  const callers = heard.callers?.filter((one) => !isCancelled(one, facts));
  return { ...facts, heard: { ...heard, ...(greetings && { greetings }), ...(callers && { callers }) } };
}

function isCancelled(name: Named, { folder: { record } }: Facts): boolean {
  const { clusterId, orderedAt: at = -1 } = record.cancelled ?? {};
  return clusterIdIn(name) === clusterId && orderedAt({ ancestors: [], ...name }) <= at;
}

/** A member that waits to join a recovered cluster goes to the former one, if that has outlived it and no member of it runs any more. */
function leaveCancelled(facts: Facts, present: Network, urls: readonly string[]): Step | undefined {
  const { flags, folder, heard } = facts;
  const found = greeted(heard.greetings!).filter(({ cluster }) => cluster === present.cluster);
  if (isCancelled(present, facts))
    return found[0] && connectTo(networkAt(newestFirst(found)[0]!, urls), present);
  const claim = heard.claims?.find(
    ({ kind, about }) => kind === "outlived" && about === clusterIdIn(present),
  );
  if (claim === undefined || claim.orderedAt < orderedAt(present)) return undefined;
  if (heard.notices === undefined) return ask({ about: "notices" });
  const brokers = flags.brokersOf(present.cluster, claim.from);
  const rejoin = found.flatMap(({ url, brokerCluster }) => (brokerCluster === brokers ? url : []));
  if (heard.notices.length > 0 || rejoin.length === 0) return undefined;
  const cancelled = { clusterId: claim.about, orderedAt: claim.orderedAt };
  return { kind: "write", record: { ...folder.record, rejoin, cancelled } };
}

/** Learns the name from the first address that has a member, or else from a cluster that calls. */
function findToJoin({ flags, folder, heard, elapsedMs }: Facts, urls: readonly string[]): Step {
  if (heard.greetings === undefined) return ask({ about: "greetings", urls, purpose: "join" });
  const isRejoining = folder.record.rejoin !== undefined;
  const given = flags.givenCluster;
  // The cluster that was replaced may still run at other addresses. A recovered one has brokers with a name of their own.
  const isWanted = ({ cluster, brokerCluster }: BrokerName): boolean =>
    isRejoining
      ? brokerCluster !== cluster || folder.record.cancelled !== undefined
      : cluster === (given ?? cluster);
  const [found] = newestFirst(greeted(heard.greetings).filter(isWanted));
  if (found !== undefined) return { kind: "connect", network: networkAt(found, urls) };
  if (heard.callers === undefined) return ask({ about: "callers" });
  const caller = heard.callers.find(isWanted);
  if (caller !== undefined)
    return { kind: "connect", network: { ...networkAt(caller, urls), hasCalled: true } };
  const problems = heard.greetings.map((greeting) =>
    "problem" in greeting
      ? greeting
      : {
          url: greeting.url,
          isFinal: true,
          problem: isRejoining
            ? "it belongs to the cluster that was replaced"
            : `its cluster is not ${given}, which --initial-cluster-token asks for`,
        },
  );
  const reasons = problems.map(({ url, problem }) => `${url}: ${problem}`).join("; ");
  if (isRejoining)
    return {
      kind: "wait",
      text: `waiting for the recovered cluster. ${reasons}`,
      remedy: { kind: "restore-majority" },
    };
  if (problems.length > 0 && problems.every(({ isFinal }) => isFinal))
    return refuse("join-refused", `--join ${reasons}.`);
  if (elapsedMs < flags.joinWaitMs)
    return { kind: "wait", text: `waiting for the cluster: no member of --join answers. ${reasons}` };
  return refuse(
    "join-unanswered",
    `no member of --join has answered within ${flags.joinWaitMs / 1000} s (--broker-wait-ms). ${reasons}. Give --join the peer URL of a member that runs.`,
  );
}

/**
 * Waits until a member of `--initial-cluster` tells the name of its cluster. If the members tell different names, the one that equals
 * `--initial-cluster-token` wins, or else the one that most members tell.
 */
function findListed({ flags, heard }: Facts, urls: readonly string[]): Step {
  if (heard.greetings === undefined) return ask({ about: "greetings", urls, purpose: "find" });
  const found = greeted(heard.greetings);
  const weight = ({ cluster, brokerCluster }: Greeting): number =>
    found.filter((other) => other.brokerCluster === brokerCluster).length +
    (cluster === flags.givenCluster ? urls.length : 0);
  const [best] = found.toSorted((one, other) => weight(other) - weight(one));
  if (best !== undefined) return { kind: "connect", network: networkAt(best, urls) };
  const reasons = heard.greetings
    .map((one) => `${one.url}: ${"problem" in one ? one.problem : ""}`)
    .join("; ");
  return {
    kind: "wait",
    text: `waiting for the cluster: no member of --initial-cluster answers. ${reasons}`,
    remedy: { kind: "restore-majority" },
  };
}

type Named = BrokerName & Partial<Pick<Network, "ancestors">>;

/**
 * Ranks the clusters of one name: a higher number means a later cluster. Each recovery adds an ancestor, and the brokers of a forced or
 * recovered cluster have a name of their own.
 */
function ageOf({ cluster, brokerCluster, ancestors = [] }: Named): number {
  return ancestors.length + Number(brokerCluster !== cluster);
}

function newestFirst<T extends Named>(names: readonly T[]): T[] {
  return names.toSorted((one, other) => ageOf(other) - ageOf(one));
}

function networkAt({ cluster, brokerCluster, ancestors = [] }: Named, peers: readonly string[]): Network {
  return { cluster, brokerCluster, ancestors, peers };
}

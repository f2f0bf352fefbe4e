/**
 * Finds the brokers of its cluster for a member without usable data.
 *
 * As in etcd, `--initial-cluster-token` counts only for a new cluster, so the name may have to come from the other members. And the cluster
 * may have been forced or recovered while this member was away, which gives its brokers another name. So the member listens at all
 * addresses that it knows, and goes to the newest cluster that it hears.
 *
 * Each exported function returns `undefined` once the member is where it belongs.
 */
import { orderedAt, type RecoveryId } from "@quorate/lineage";
import type { BrokerName, Facts, Greeting, Network, NoGreeting } from "../facts";
import { clusterIdIn, greeted } from "../observations";
import { hasAskedForId, withAddresses } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";
import { connectTo } from "./connect";

/** For a member that has no data. */
export function findCluster(facts: Facts): Step | undefined {
  const { flags, folder, network } = facts;
  const { agreement, addresses, membership } = folder.record;
  if (!flags.hasOwnBroker) {
    const isLooking = flags.mustJoin && !hasAskedForId(membership);
    return (
      connectTo(foundingNetwork(facts), network) ?? (isLooking ? awaitAtSharedBrokers(facts) : undefined)
    );
  }
  if (agreement !== undefined) return connectTo(foundingNetwork(facts), network);
  return search(withoutCancelled(facts), addresses.rejoin);
}

/** For a member whose data are retired, because it must go to another cluster. */
export function findClusterToRejoin(facts: Facts): Step | undefined {
  if (!facts.flags.hasOwnBroker) return connectTo(foundingNetwork(facts), facts.network);
  return search(withoutCancelled(facts), facts.folder.record.addresses.rejoin ?? []);
}

/** No member listens at the addresses of `--join`, so the cluster can be found only by its name. */
function awaitAtSharedBrokers({ flags, heard: { notices }, elapsedMs }: Facts): Step | undefined {
  if (notices === undefined) return ask({ about: "notices" });
  if (notices.length === 0)
    return elapsedMs < flags.joinWaitMs ? wait() : refuse({ kind: "brokers-unanswered" });
  // The leader detects a duplicate name by the peer URLs, which raft-nodes lack. So this process would replace the running member as soon
  // as that member restarts.
  const isNameInUse = flags.isSeparateNode && notices.some(({ name }) => name === flags.name);
  return isNameInUse ? refuse({ kind: "name-in-use" }) : undefined;
}

/** @param rejoin Set if the member must join a recovered cluster, or go back from one. */
function search(facts: Facts, rejoin: readonly string[] | undefined): Step | undefined {
  const { flags, folder, heard, network } = facts;
  const urls = [...(rejoin ?? []), ...flags.givenPeers];
  const isRejoining = rejoin !== undefined;
  const isFounder = flags.whenEmpty === "found" && !flags.mustJoin && !isRejoining;
  if (network === undefined && (flags.mustJoin || isRejoining)) return findToJoin(facts, urls, isRejoining);
  if (network === undefined && !isFounder && urls.length > 0) return findListed(facts, urls);

  if (heard.greetings === undefined) return ask({ about: "greetings", urls, purpose: "check" });
  if (heard.callers === undefined) return ask({ about: "callers" });
  const present = network ?? foundingNetwork(facts);
  const back = leaveCancelled(facts, present, urls);
  if (back !== undefined) return back;
  const greetings = greeted(heard.greetings);
  const heardOf = [...greetings, ...(isFounder ? heard.callers : [])].filter(
    ({ cluster }) => cluster === present.cluster,
  );
  const [newest] = newestFirst(heardOf);
  if (newest === undefined) return connectTo(present, network);
  const recovered = greetings.filter(
    ({ brokerCluster, ancestors }) => ancestors.length > 0 && brokerCluster === newest.brokerCluster,
  );
  // From now on this initial member begins no cluster, even if the recovered one is down at its next start.
  if (isFounder && recovered.length > 0)
    return write(withAddresses(folder.record, { rejoin: recovered.map(({ url }) => url) }));
  const gain = generationOf(newest) - generationOf(present);
  if (gain > 0) return connectTo(networkAt(newest, urls), network);
  // At older brokers, an initial member could begin an empty cluster, and a former member could join the cluster that was replaced.
  const mayLeave = gain === 0 || (!isFounder && !isRejoining);
  if (!mayLeave || heardOf.some(({ brokerCluster }) => brokerCluster === present.brokerCluster))
    return connectTo(present, network);
  if (network !== undefined && heard.notices === undefined) return ask({ about: "notices" });
  return connectTo(heard.notices?.length ? present : networkAt(newest, urls), network);
}

/** Learns the name from the first address that has a member, or else from a cluster that calls. */
function findToJoin(facts: Facts, urls: readonly string[], isRejoining: boolean): Step {
  const { flags, heard, elapsedMs } = facts;
  if (heard.greetings === undefined) return ask({ about: "greetings", urls, purpose: "join" });
  const token = flags.givenCluster;
  // The cluster that was replaced may still run at other addresses. A recovered one has brokers with a name of their own.
  const isWanted = ({ cluster, brokerCluster }: BrokerName): boolean =>
    isRejoining
      ? brokerCluster !== cluster || cancelledRecovery(facts) !== undefined
      : cluster === (token ?? cluster);
  const [found] = newestFirst(greeted(heard.greetings).filter(isWanted));
  if (found !== undefined) return { kind: "connect", network: networkAt(found, urls) };
  if (heard.callers === undefined) return ask({ about: "callers" });
  const caller = heard.callers.find(isWanted);
  if (caller !== undefined)
    return { kind: "connect", network: { ...networkAt(caller, urls), hasCalled: true } };

  const problems = heard.greetings.map(problemAt);
  if (isRejoining) return wait({ kind: "rejoin-silent", problems });
  const isHopeless =
    problems.length > 0 && heard.greetings.every((one) => !("problem" in one) || one.isFinal);
  if (isHopeless) return refuse({ kind: "join-refused", problems });
  if (elapsedMs < flags.joinWaitMs) return wait({ kind: "join-silent", problems, token });
  return refuse({ kind: "join-unanswered", problems });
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
  return wait({ kind: "initial-cluster-silent", problems: heard.greetings.map(problemAt) });
}

/** A member that waits to join a recovered cluster goes to the predecessor, if that has outlived it and no member of it runs any more. */
function leaveCancelled(facts: Facts, present: Network, urls: readonly string[]): Step | undefined {
  const { flags, folder, heard } = facts;
  const found = greeted(heard.greetings).filter(({ cluster }) => cluster === present.cluster);
  if (isCancelled(present, facts))
    return found[0] && connectTo(networkAt(newestFirst(found)[0]!, urls), present);
  const report = heard.sideReports?.find(
    ({ state, about }) => state === "outlived" && about === clusterIdIn(present),
  );
  if (report === undefined || report.orderedAt < orderedAt(present)) return undefined;
  if (heard.notices === undefined) return ask({ about: "notices" });
  const brokers = flags.brokersOf(present.cluster, report.from);
  const rejoin = found.flatMap(({ url, brokerCluster }) => (brokerCluster === brokers ? url : []));
  if (heard.notices.length > 0 || rejoin.length === 0) return undefined;
  const recovery = { clusterId: report.about, orderedAt: report.orderedAt };
  return write({
    ...withAddresses(folder.record, { rejoin }),
    cancellation: { state: "cancelled", recovery },
  });
}

/** Members that wait at the brokers of a cancelled recovery look like a newer cluster, and would keep each other there. */
function withoutCancelled(facts: Facts): Facts {
  const { heard } = facts;
  if (cancelledRecovery(facts) === undefined) return facts;
  const greetings = heard.greetings?.filter((one) => "problem" in one || !isCancelled(one, facts));
  const callers = heard.callers?.filter((one) => !isCancelled(one, facts));
  return { ...facts, heard: { ...heard, ...(greetings && { greetings }), ...(callers && { callers }) } };
}

function isCancelled(brokers: Brokers, facts: Facts): boolean {
  const cancelled = cancelledRecovery(facts);
  if (cancelled === undefined || clusterIdIn(brokers) !== cancelled.clusterId) return false;
  return orderedAt({ ancestors: [], ...brokers }) <= cancelled.orderedAt;
}

function cancelledRecovery({ folder: { record } }: Facts): RecoveryId | undefined {
  return record.cancellation.state === "cancelled" ? record.cancellation.recovery : undefined;
}

function problemAt(answer: Greeting | NoGreeting): { url: string; problem: string | undefined } {
  return { url: answer.url, problem: "problem" in answer ? answer.problem : undefined };
}

/** A caller tells only its name, and a greeting also its ancestors. */
type Brokers = BrokerName & Partial<Pick<Network, "ancestors">>;

/** A later cluster has a higher generation. Each recovery adds an ancestor, and a forced or recovered cluster renames its brokers. */
function generationOf({ cluster, brokerCluster, ancestors = [] }: Brokers): number {
  return ancestors.length + Number(brokerCluster !== cluster);
}

function newestFirst<T extends Brokers>(names: readonly T[]): T[] {
  return names.toSorted((one, other) => generationOf(other) - generationOf(one));
}

function networkAt({ cluster, brokerCluster, ancestors = [] }: Brokers, peers: readonly string[]): Network {
  return { cluster, brokerCluster, ancestors, peers };
}

/** The brokers of the cluster that the flags would found. */
function foundingNetwork({ flags: { cluster } }: Facts): Network {
  return networkAt({ cluster, brokerCluster: cluster }, []);
}

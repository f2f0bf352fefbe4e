// What a starting member can see. A function that returns a `Question` needs that answer first.
import { ancestorIn, ANCESTORS_MAX, supersedes, type Lineage } from "@quorate/lineage";
import type { Facts, Question } from "../facts";
import { lineageOf, vacatedUrls, type Identity } from "../record";
import { greeted, withoutOriginals } from "./greetings";
import { isBinding, sightingsAt, successorsAmong, type Successor } from "./successors";

/** Returns the members of clusters that have replaced this member's, the one that counts first. */
export function lookForSuccessors(facts: Facts, identity: Identity): Successor[] | Question {
  const { flags, folder, heard } = facts;
  const { record } = folder;
  const own = lineageOf(record, identity.clusterId);
  if (!flags.hasOwnBroker)
    return successorsAmong(record.notedSuccessor ? [{ lineage: record.notedSuccessor, where: "" }] : [], own);
  if (heard.greetings === undefined) return greetingsQuestion(facts, identity);
  const sightings = sightingsAt(withoutOriginals(greeted(heard.greetings), record.addresses));
  return successorsAmong(sightings, own).filter((one) => isBinding(one, record, own));
}

/** Returns the question that asks who answers at each peer URL that this member knows. */
export function greetingsQuestion(facts: Facts, identity: Identity): Question {
  return { about: "greetings", urls: knownUrls(facts, identity), purpose: "check" };
}

/** Whether any listed peer runs in a cluster that names this member's cluster as replaced. */
export function hasSuccessorAtPeers({ flags, folder, heard }: Facts, identity: Identity): boolean | Question {
  if (!flags.hasOwnBroker) return false;
  if (heard.greetings === undefined) return { about: "greetings", urls: identity.peers, purpose: "check" };
  const own = lineageOf(folder.record, identity.clusterId);
  return successorsAmong(sightingsAt(greeted(heard.greetings)), own).length > 0;
}

/**
 * Returns the address at which this very member runs already, if its data directory is a clone. Two brokers of one name don't connect, so
 * only a call finds it, and only before this process listens itself.
 */
export function lookForRunningSelf(facts: Facts, identity: Identity): string | undefined | Question {
  const { flags, folder, heard, network } = facts;
  if (!flags.hasOwnBroker || network !== undefined) return undefined;
  const own = [...flags.peerUrls, ...(folder.record.addresses.own ?? [])];
  if (heard.greetings === undefined)
    return {
      about: "greetings",
      urls: [...own, ...knownUrls(facts, identity)],
      purpose: "start",
      waitsFor: own,
    };
  const brokers = flags.brokersOf(identity.cluster, identity.clusterId);
  return greeted(heard.greetings).find(
    ({ url, name, brokerCluster }) =>
      own.includes(url) && name === identity.name && brokerCluster === brokers,
  )?.url;
}

/** Returns the peer URLs at which this member has listened at its last start. On shared brokers it listens at none. */
export function lastListenedUrls({ flags, folder }: Facts): readonly string[] {
  return flags.hasOwnBroker ? (folder.record.addresses.own ?? []) : [];
}

/** Whether `quorate recover` or a failover has made the cluster that this process has found. */
export function isClusterRecovered({ network, heard }: Facts): boolean {
  const lineages = [network, ...(heard.notices ?? []).map(({ lineage }) => lineage)];
  return lineages.some((one) => one?.ancestors.length);
}

export function isClusterFailedOver({ heard: { notices = [] } }: Facts): boolean {
  return notices.some(({ lineage }) => lineage?.ancestors[0]?.isFailover === true);
}

/** Whether this process is at the brokers of the cluster that its flags would found. Any others show that the cluster has run. */
export function isAtFoundingBrokers({ flags, network }: Facts): boolean {
  return network?.brokerCluster === flags.cluster;
}

/** Whether the name of the brokers shows that their cluster was forced or recovered. It doesn't show which of the two. */
export function isAtRenamedBrokers({ network }: Facts): boolean {
  return network?.brokerCluster !== network?.cluster;
}

/**
 * Returns the facts without what a recovery has outdated. On shared brokers, a member hears the replaced cluster beside the new one, and
 * the `--cluster-id` of a raft-node still names the cluster from before all recoveries.
 */
export function withoutReplacedClusters(facts: Facts): Facts {
  const { flags, folder, heard } = facts;
  if (flags.hasOwnBroker) return facts;
  const notices = heard.notices?.filter(({ lineage }) => !isSuperseded(lineage, facts));
  const current = { ...facts, heard: notices === undefined ? heard : { ...heard, notices } };
  const successor = successorOfGivenId(current);
  if (successor === undefined) return current;
  // Data of a successor make `--force-new-cluster` a leftover. Obeying it would skip the checks of a normal start, and the member would
  // restart for ever.
  const forceNewCluster = flags.forceNewCluster && folder.record.membership.state !== "active";
  const givenIds = { ...flags.givenIds!, clusterId: successor.clusterId };
  return { ...current, flags: { ...flags, forceNewCluster, givenIds } };
}

function successorOfGivenId({ flags, folder: { record }, heard }: Facts): Lineage | undefined {
  const { givenIds, forceNewCluster } = flags;
  if (givenIds === undefined) return undefined;
  const replacesGivenId = (lineage: Lineage | undefined): boolean =>
    lineage !== undefined && ancestorIn(lineage, givenIds) !== undefined;
  if (record.membership.state !== "active")
    return heard.notices?.map(({ lineage }) => lineage).find(replacesGivenId);
  // After many recoveries the lineage may have dropped the given id. The member id still tells whether these are the right data.
  const mayHaveDroppedId = record.lineage?.ancestors.length === ANCESTORS_MAX && !forceNewCluster;
  return replacesGivenId(record.lineage) || mayHaveDroppedId ? record.lineage : undefined;
}

function isSuperseded(lineage: Lineage | undefined, { heard: { notices = [] }, folder }: Facts): boolean {
  const known = [folder.record.notedSuccessor, ...notices.map((notice) => notice.lineage)];
  // A member that has not met the successor yet doesn't know that its cluster has outlived it. A peer of it may.
  const told =
    known.find((one) => one?.outlived !== undefined && one.clusterId === lineage?.clusterId) ?? lineage;
  return told !== undefined && known.some((other) => other !== undefined && supersedes(other, told));
}

function knownUrls({ flags, folder }: Facts, { peers }: Identity): string[] {
  const { addresses } = folder.record;
  return [...peers, ...flags.givenPeers, ...(addresses.formerPeers ?? []), ...vacatedUrls(addresses)];
}

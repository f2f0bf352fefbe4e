/**
 * Makes one copy the cluster after quorum loss, without copying any data. `quorate recover` and `quorate site failover` both end here.
 *
 * The members hold nearly the same log already, so the log simply goes on under a new cluster id:
 *
 * 1. The order, a `Succession`, is stored at the most up-to-date member, the *source*. It holds the whole lineage of the new cluster. So
 *    whoever carries it out, and however often, the result is the same.
 * 2. While its Raft is stopped, the source appends one entry that counts as committed, makes it the only voter, and lets the revision jump.
 *    That single synced write is the recovery.
 * 3. Every other member finds the new cluster by itself: see `meeting.ts`. If its log ends at or before the *fork*, the source's last old
 *    entry, it only changes the cluster id of its data, and Raft sends it the rest. Until it has the source's entry it is in repair mode, so
 *    it neither serves the old revisions nor helps to elect a leader under an old list of voters.
 * 4. Any other member quarantines its data, and joins.
 *
 * Changing the data of all members together would need an agreement that survives a crash of each. Here nobody but the source decides
 * anything, and a member that was down follows whenever it returns.
 */
import {
  ancestorIn,
  ANCESTORS_MAX,
  ancestorsOf,
  compareLogEnds,
  supersedes,
  type Fork,
  type Lineage,
} from "./lineage";
import type { Answers, Facts, Folder, Notice } from "./facts";
import type { MemberRecord, Succession } from "./record";

/** The source of a failover that has not begun within this time drops its order, because the operator has probably gone on in another way. */
const FAILOVER_ORDER_MS = 60_000;

/** What the operator has confirmed. */
export interface RecoveryRequest extends Pick<Succession, "sites" | "peerUrls" | "formerPeers"> {
  /** The id of the new cluster. */
  readonly clusterId: bigint;
  /** The cluster of the chosen copy, and the end of that copy. */
  readonly source: Lineage;
  readonly fork: Fork;
  /** Further clusters whose members shall join the new one. */
  readonly others: readonly Lineage[];
  /** In milliseconds since 1970. */
  readonly at: number;
  /** `undefined`: some members run a build that knows only the failover of cluster version 10, which takes its revision from `at`. */
  readonly revision: number | undefined;
  readonly isFailover: boolean;
}

/** Returns the order for the source. */
export function successionOf(request: RecoveryRequest): Succession {
  const { clusterId, source, fork, others, at, revision, isFailover, sites, peerUrls, formerPeers } = request;
  const [first, ...rest] = ancestorsOf(source, fork, others, at).map((one) =>
    isFailover && one.replacedAt === at ? { ...one, isFailover } : one,
  );
  const ancestors = [{ ...first!, isInPlace: true, nextRevision: revision }, ...rest];
  return { lineage: { clusterId, ancestors }, isSource: true, sites, peerUrls, formerPeers };
}

/** Returns why an order must be dropped, because the data are not those that the operator was shown. `undefined`: it may be carried out. */
export function obstacleTo(
  { lineage, isSource }: Succession,
  { record, fence }: Pick<Folder, "record" | "fence">,
  log: Answers["log"],
): string | undefined {
  if (log === "unreadable") return "its data can't be used";
  if (log.clusterId === lineage.clusterId) return undefined;
  const { clusterId, fork, replacedAt = 0, isFailover, nextRevision } = lineage.ancestors[0]!;
  if (!isSource && ancestorIn(lineage, { clusterId: log.clusterId }) !== undefined) return undefined;
  if (log.clusterId !== clusterId) return "its data belong to another cluster now";
  if (fence !== undefined) return "its data are damaged";
  if (compareLogEnds(log.last, fork!) !== 0)
    return "its log has changed since the order, so it may have a leader";
  if (isFailover !== true) return undefined;
  if (record.retirement?.clusterId === clusterId) return "its data are retired";
  // The failover of cluster version 10 commits the removal, and would leave no voter.
  if (log.isRemoved === true && nextRevision === undefined)
    return "its log removes it from the cluster. Stop it and fail over again, or use quorate recover";
  const isLate = Math.abs(log.readAt - replacedAt) > FAILOVER_ORDER_MS;
  return isLate ? `it was ordered more than ${FAILOVER_ORDER_MS / 1000} s ago` : undefined;
}

/** Returns the record once the data belong to the new cluster. The caller ends the succession with a second write. */
export function afterSuccession(record: MemberRecord, succession: Succession): MemberRecord {
  const { identity } = record;
  const { lineage, formerPeers = record.formerPeers, mayBeUnlisted } = succession;
  const { clusterId } = lineage;
  // A `--force-new-cluster` that was left in place must stay without effect.
  const forced = identity?.forced && { ...identity.forced, clusterId };
  return {
    ...record,
    ...{
      successor: undefined,
      split: undefined,
      outlivedBy: undefined,
      isUsed: undefined,
      proposals: undefined,
      rejoin: undefined,
    },
    predecessorPeers: identity?.peers,
    ...{ lineage, formerPeers, mayBeUnlisted, identity: identity && { ...identity, clusterId, forced } },
  };
}

/**
 * Returns the facts as a starting member on shared brokers must read them. There it hears the replaced cluster beside the new one, and
 * the `--cluster-id` of a raft-node still names the cluster before all recoveries.
 */
export function afterRecoveries(facts: Facts): Facts {
  const { flags, folder, heard } = facts;
  if (flags.hasOwnBroker) return facts;
  const notices = heard.notices?.filter((notice) => !isSuperseded(notice, facts));
  const { givenIds } = flags;
  // Data say themselves where they belong.
  const lineages = folder.record.hasBegun
    ? [folder.record.lineage]
    : (notices ?? []).map(({ lineage }) => lineage);
  const successor =
    lineages.find((lineage) => lineage && givenIds && ancestorIn(lineage, givenIds)) ??
    withForgottenIds(facts);
  // If a recovery has replaced the cluster that `--cluster-id` names, `--force-new-cluster` is left over. Obeying it would skip the checks
  // of a normal start, and the member would restart for ever.
  const forceNewCluster = flags.forceNewCluster && !folder.record.hasBegun;
  return {
    ...facts,
    flags:
      successor === undefined
        ? flags
        : { ...flags, forceNewCluster, givenIds: { ...givenIds!, clusterId: successor.clusterId } },
    heard: notices === undefined ? heard : { ...heard, notices },
  };
}

/** After many recoveries the lineage may have dropped the id in the flags. The member id still tells whether these are the right data. */
function withForgottenIds({ flags, folder: { record } }: Facts): Lineage | undefined {
  const isFull = record.lineage?.ancestors.length === ANCESTORS_MAX;
  return isFull && record.hasBegun && flags.givenIds !== undefined && !flags.forceNewCluster
    ? record.lineage
    : undefined;
}

function isSuperseded({ lineage }: Notice, { heard: { notices = [] }, folder: { record } }: Facts): boolean {
  const known = [record.successor, ...notices.map((other) => other.lineage)];
  // A member that has not met the successor yet doesn't know that its cluster has outlived it.
  const told =
    known.find((one) => one?.outlived !== undefined && one.clusterId === lineage?.clusterId) ?? lineage;
  return told !== undefined && known.some((other) => other !== undefined && supersedes(other, told));
}

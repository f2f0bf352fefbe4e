/**
 * Carries the data of members through a failover, without copying them.
 *
 * `quorate recover` restores one copy as a new cluster, and every other member fetches all data again. That takes as long as the store is
 * large. But standbys hold nearly the same log already. So after a failover the log simply goes on, under a new cluster id:
 *
 * 1. The fullest member of the site, the *source*, gets an order and starts again. It appends one entry that counts as committed, makes it
 *    the only voter, and lets the revision jump. That single synced write is the failover.
 * 2. Every other member finds the new cluster by itself, as it would find a recovered one, and starts again too.
 * 3. A learner whose log ends at or before the *fork*, the source's last old entry, only changes the cluster id of its data. Raft then sends
 *    it the rest. Until it has the source's entry it is in repair mode, so it neither serves the old revisions nor helps to elect a leader
 *    under an old list of voters.
 * 4. Any other member may hold writes that the source lacks, or may have promised something as a voter. It sets its data aside, and joins.
 *
 * Changing the data of all standbys together would need an agreement that survives a crash of each. Here nobody but the source decides
 * anything, and a member that was down follows whenever it returns.
 */
import { compareLogEnds } from "./compare-copies";
import type { Answers, Facts, Notice } from "./facts";
import {
  ancestorIn,
  ANCESTORS_MAX,
  hasFailedOverFrom,
  type Ancestor,
  type Lineage,
  type LogEnd,
} from "./lineage";
import { lineageOf, type FailoverOrder, type Identity, type MemberRecord } from "./record";
import { ask, type Step } from "./step";

/** A source that has not begun within this time drops its order. The operator may have gone on in another way, or the lost site may be back. */
export const FAILOVER_ORDER_MS = 60_000;

/** Turns an order into a succession, which every later start finishes. */
export function beginFailover(
  { folder, heard: { log } }: Facts,
  identity: Identity,
  { clusterId, orderedAt, held, abandoned = [] }: FailoverOrder,
): Step {
  if (log === undefined) return ask({ about: "log" });
  const record = { ...folder.record, failoverOrder: undefined };
  const dropped = (why: string): Step => ({
    kind: "write",
    record,
    note: `the failover is dropped, and this member goes on as it was: ${why}`,
  });
  const isUnfit = folder.fence !== undefined || record.retirement?.clusterId === identity.clusterId;
  if (isUnfit || log === "unreadable" || compareLogEnds(log.last, held) < 0)
    return dropped("its data can't be used");
  if (log.clusterId !== identity.clusterId) return dropped("its flags name another cluster now");
  // A failover commits the whole log, so the new cluster would have no voter.
  if (log.isRemoved === true)
    return dropped(
      "its log removes it from the cluster. Stop it and fail over again, or use quorate recover",
    );
  const replacedAt = log.readAt;
  if (Math.abs(replacedAt - orderedAt) > FAILOVER_ORDER_MS)
    return dropped(`it was ordered more than ${FAILOVER_ORDER_MS / 1000} s ago`);
  const { ancestors: earlier, ...own } = lineageOf(record, identity.clusterId);
  const fork = { ...log.last, revision: held.revision };
  const replaced = [{ ...own, fork }, ...abandoned.map((id) => ({ clusterId: id }))];
  const ancestors = withinLimit([
    ...replaced.map((one) => ({ ...one, replacedAt, isFailover: true })),
    ...earlier,
  ]);
  return {
    kind: "write",
    record: { ...record, succession: { lineage: { clusterId, ancestors }, isSource: true } },
  };
}

/** The first cluster stays, because the flags of raft-nodes name it. Unlike an abandoned one, it has a fork. */
function withinLimit(ancestors: readonly Ancestor[]): readonly Ancestor[] {
  const first = ancestors.findLastIndex(({ fork }) => fork !== undefined);
  return ancestors.filter((_, at) => at < ANCESTORS_MAX - 1 || at === Math.max(first, ANCESTORS_MAX - 1));
}

/** Whether a member may follow with the data that it has, if these don't pass the fork. */
export function mayKeepData(
  { folder }: Facts,
  own: Lineage,
  successor: Pick<Lineage, "ancestors">,
  copy: Answers["copy"],
): boolean {
  // A later successor may have begun a new log.
  const continuesLog = hasFailedOverFrom({ ancestors: successor.ancestors.slice(0, 1) }, own);
  return (
    continuesLog && copy !== "unreadable" && copy.isLearner === true && folder.record.retirement === undefined
  );
}

/** Returns the record once the data belong to the new cluster. The caller ends the succession with a second write. */
export function afterSuccession(record: MemberRecord, lineage: Lineage): MemberRecord {
  const { identity } = record;
  const { clusterId } = lineage;
  // A `--force-new-cluster` that was left in place must stay without effect.
  const forced = identity?.forced && { ...identity.forced, clusterId };
  return {
    ...record,
    lineage,
    successor: undefined,
    identity: identity && { ...identity, clusterId, forced },
  };
}

/** Whether a member has still to apply the entry of its cluster's failover. @param applied The cluster that its state names. */
export function precedesFailover(
  { clusterId, ancestors }: Lineage,
  applied: Pick<Lineage, "clusterId">,
): boolean {
  return ancestors[0]?.isFailover === true && applied.clusterId !== clusterId;
}

/** Returns where a log that ends at `last` must get to before its member takes part, if it lacks the entry of the failover. */
export function awaitedFailover(
  { ancestors: [replaced] }: Pick<Lineage, "ancestors">,
  last: LogEnd,
): LogEnd | undefined {
  const fork = replaced?.isFailover === true ? replaced.fork : undefined;
  // The entry of the failover is the first one with a later term than the fork.
  return fork === undefined || last.term > fork.term ? undefined : { term: fork.term + 1, index: 0 };
}

/**
 * Returns the facts as a starting member on shared brokers must read them. There it hears the replaced cluster beside the new one, and
 * the `--cluster-id` of a raft-node still names the cluster before all failovers.
 */
export function afterFailovers(facts: Facts): Facts {
  const { flags, folder, heard } = facts;
  if (flags.hasOwnBroker) return facts;
  const notices = heard.notices?.filter((notice) => !isReplaced(notice, facts));
  const { givenIds } = flags;
  // Data say themselves where they belong.
  const lineages = folder.record.hasBegun
    ? [folder.record.lineage]
    : (notices ?? []).map(({ lineage }) => lineage);
  const successor =
    lineages.find((lineage) => hasFailedOverFrom(lineage, givenIds)) ?? withForgottenIds(facts);
  return {
    ...facts,
    flags:
      successor === undefined
        ? flags
        : { ...flags, givenIds: { ...givenIds!, clusterId: successor.clusterId } },
    heard: notices === undefined ? heard : { ...heard, notices },
  };
}

/** After many failovers the lineage may have dropped the id in the flags. The member id still tells whether these are the right data. */
function withForgottenIds({ flags, folder: { record } }: Facts): Lineage | undefined {
  const isFull = record.lineage?.ancestors.filter(({ isFailover }) => isFailover).length === ANCESTORS_MAX;
  return isFull && record.hasBegun && flags.givenIds !== undefined && !flags.forceNewCluster
    ? record.lineage
    : undefined;
}

function isReplaced({ lineage }: Notice, { heard: { notices = [] }, folder: { record } }: Facts): boolean {
  if (lineage === undefined) return false;
  const { successor } = record;
  return (
    (successor !== undefined && ancestorIn(successor, lineage) !== undefined) ||
    notices.some((other) => hasFailedOverFrom(other.lineage, lineage))
  );
}

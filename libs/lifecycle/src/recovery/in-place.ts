/**
 * Makes one copy the cluster after quorum loss, without copying any data. `quorate recover` and
 * `quorate site failover` both end here.
 *
 * The members have nearly the same log already, so the log simply goes on under a new cluster id:
 *
 * 1. The recovery intent is stored at the most up-to-date member, the *source*. It has the whole lineage of
 *    the new cluster. So whoever carries it out, and however many times, the result is the same.
 * 2. While its Raft is stopped, the source appends one entry that counts as committed, makes it the only
 *    voter, and lets the revision jump. That single synced write is the recovery.
 * 3. Every other member finds the new cluster by itself: see `split-brain/`. If its log ends at or before the
 *    *fork*, the source's last old entry, it only changes the cluster id of its data, and Raft sends it the
 *    rest. Until it has the source's entry it is in repair mode, so it neither serves the old revisions nor
 *    helps to elect a leader under an old list of voters.
 * 4. Any other member quarantines its data, and joins.
 *
 * Changing the data of all members together would need an agreement that survives a crash of each. Here
 * nobody but the source decides anything, and a member that was down follows whenever it returns.
 */
import {
  findAncestor,
  ancestorsAfterRecovery,
  compareLogEnds,
  type Fork,
  type Lineage,
} from "@quorate/lineage";
import type { QueryResponses, DiskState } from "../inputs";
import { NONE, retirementIn, withAddresses, type RecoveryIntent, type MemberRecord } from "../record";

/**
 * How long the stored instruction for a site failover (its recovery intent) stays valid. If the chosen member
 * has not begun the failover by then, it drops the instruction, because the operator has probably taken
 * another course.
 */
export const FAILOVER_INTENT_TTL_MS = 60_000;

/** The recovery or failover that the operator has confirmed. */
export interface RecoveryRequest extends Pick<RecoveryIntent, "sites" | "peerUrls" | "formerPeers"> {
  /** The id of the new cluster. */
  readonly clusterId: bigint;
  /** The cluster whose data the recovery starts from. */
  readonly source: Lineage;
  /** The last log entry of the chosen data. The new cluster branches off after this entry. */
  readonly fork: Fork;
  /** Other clusters whose members should join the new cluster too. */
  readonly others: readonly Lineage[];
  /** When the operator confirmed the recovery, in milliseconds since 1970. */
  readonly confirmedAt: number;
  /** The revision at which the new cluster begins. */
  readonly revision: number;
  readonly isFailover: boolean;
}

/**
 * Why a member must drop a recovery intent (the stored instruction to recover) without carrying it out. In
 * most cases, the data are no longer those that the operator was shown.
 */
export type IntentObstacle = "unreadable" | "other-cluster" | "corrupt" | "log-changed" | "retired" | "late";

/**
 * Returns the recovery intent (the stored instruction to recover) for the source member, the one whose data
 * the operator has chosen.
 */
export function createSourceIntent(request: RecoveryRequest): RecoveryIntent {
  const {
    clusterId,
    source: sourceLineage,
    fork,
    others: otherLineages,
    confirmedAt,
    revision,
    isFailover,
    sites,
    peerUrls,
    formerPeers,
  } = request;
  const [sourceAncestor, ...olderAncestors] = ancestorsAfterRecovery(
    sourceLineage,
    fork,
    otherLineages,
    confirmedAt,
  ).map((ancestor) =>
    isFailover && ancestor.replacedAt === confirmedAt ? { ...ancestor, isFailover } : ancestor,
  );
  const ancestors = [{ ...sourceAncestor!, isInPlace: true, nextRevision: revision }, ...olderAncestors];
  return { lineage: { clusterId, ancestors }, isSource: true, sites, peerUrls, formerPeers };
}

/**
 * Checks that a recovery intent (the stored instruction to recover) still fits the member's data.
 *
 * @returns The reason to drop the intent, or `undefined` if it may be carried out.
 */
export function findIntentObstacle(
  { lineage, isSource }: RecoveryIntent,
  { record, corruption }: Pick<DiskState, "record" | "corruption">,
  log: QueryResponses["log"],
): IntentObstacle | undefined {
  if (log === "unreadable") return "unreadable";
  // An earlier, interrupted attempt has already given the log the new cluster id, so the recovery must be
  // finished.
  if (log.clusterId === lineage.clusterId) return undefined;
  const { clusterId, fork, replacedAt = 0, isFailover, nextRevision } = lineage.ancestors[0]!;
  if (!isSource && findAncestor(lineage, { clusterId: log.clusterId }) !== undefined) return undefined;
  if (log.clusterId !== clusterId) return "other-cluster";
  if (corruption !== undefined) return "corrupt";
  if (compareLogEnds(log.last, fork!) !== 0) return "log-changed";
  if (isFailover !== true) return undefined;
  if (retirementIn(record, clusterId) !== undefined) return "retired";
  // An older release stored recovery intents without `nextRevision`. Such an intent dates from before the
  // last upgrade, so it counts as expired.
  const isExpired = nextRevision === undefined || Math.abs(log.readAt - replacedAt) > FAILOVER_INTENT_TTL_MS;
  return isExpired ? "late" : undefined;
}

/**
 * Returns the member record as it must be once the data belong to the new cluster. A recovery intent in the
 * record stays there until {@link withoutRecoveryIntent} removes it.
 */
export function recordAfterRecovery(record: MemberRecord, recoveryIntent: RecoveryIntent): MemberRecord {
  const { identity, addresses, recovery } = record;
  const { lineage, formerPeers = addresses.formerPeers } = recoveryIntent;
  const { clusterId } = lineage;
  // `--force-new-cluster` acts only once. If it is recorded as used, that record is moved to the new cluster
  // id, so that the flag doesn't act again.
  const usedForceFlag = identity?.forced && { ...identity.forced, clusterId };
  const nextRecoveryState = recoveryIntent.mayBeUnlisted === true ? "following" : "none";
  return {
    ...withAddresses(record, {
      formerPeers,
      predecessorPeers: identity?.peers,
      rejoin: undefined,
    }),
    identity: identity && { ...identity, clusterId, forced: usedForceFlag },
    lineage,
    recovery:
      recovery.state === "applying" ? { ...recovery, next: nextRecoveryState } : { state: nextRecoveryState },
    cancellation: NONE,
    splitBrain: NONE,
    notedSuccessor: undefined,
    proposedFailovers: undefined,
  };
}

/** Returns the record after its recovery intent was carried out or dropped. */
export function withoutRecoveryIntent(record: MemberRecord): MemberRecord {
  const { recovery } = record;
  return recovery.state === "applying" ? { ...record, recovery: { state: recovery.next } } : record;
}

export function storedRecoveryIntent({ recovery }: MemberRecord): RecoveryIntent | undefined {
  return recovery.state === "applying" ? recovery.order : undefined;
}

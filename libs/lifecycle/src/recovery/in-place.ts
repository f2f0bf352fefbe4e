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
 * How long the intent of a failover stays valid. A source that has not begun by then drops it, because the
 * operator has probably taken another course.
 */
export const FAILOVER_INTENT_TTL_MS = 60_000;

/** The recovery or failover that the operator has confirmed. */
export interface RecoveryRequest extends Pick<RecoveryIntent, "sites" | "peerUrls" | "formerPeers"> {
  /** The id of the new cluster. */
  readonly clusterId: bigint;
  /** The cluster of the chosen copy, and the end of that copy. */
  readonly source: Lineage;
  readonly fork: Fork;
  /** Further clusters whose members shall join the new one. */
  readonly others: readonly Lineage[];
  /** When the operator confirmed it, in milliseconds since 1970. */
  readonly confirmedAt: number;
  /** The revision at which the new cluster begins. */
  readonly revision: number;
  readonly isFailover: boolean;
}

/** Why a recovery intent must be dropped: the data are not those that the operator was shown. */
export type IntentObstacle = "unreadable" | "other-cluster" | "corrupt" | "log-changed" | "retired" | "late";

/** Returns the recovery intent that the source stores. */
export function createSourceIntent(request: RecoveryRequest): RecoveryIntent {
  const { clusterId, source, fork, others, confirmedAt, revision, isFailover, sites, peerUrls, formerPeers } =
    request;
  const [parent, ...olderAncestors] = ancestorsAfterRecovery(source, fork, others, confirmedAt).map(
    (ancestor) =>
      isFailover && ancestor.replacedAt === confirmedAt ? { ...ancestor, isFailover } : ancestor,
  );
  const ancestors = [{ ...parent!, isInPlace: true, nextRevision: revision }, ...olderAncestors];
  return { lineage: { clusterId, ancestors }, isSource: true, sites, peerUrls, formerPeers };
}

/**
 * Checks that a recovery intent still fits the data.
 *
 * @returns `undefined` if the intent may be carried out.
 */
export function findObstacle(
  { lineage, isSource }: RecoveryIntent,
  { record, corruption }: Pick<DiskState, "record" | "corruption">,
  log: QueryResponses["log"],
): IntentObstacle | undefined {
  if (log === "unreadable") return "unreadable";
  // An earlier attempt has changed the log already.
  if (log.clusterId === lineage.clusterId) return undefined;
  const { clusterId, fork, replacedAt = 0, isFailover, nextRevision } = lineage.ancestors[0]!;
  if (!isSource && findAncestor(lineage, { clusterId: log.clusterId }) !== undefined) return undefined;
  if (log.clusterId !== clusterId) return "other-cluster";
  if (corruption !== undefined) return "corrupt";
  if (compareLogEnds(log.last, fork!) !== 0) return "log-changed";
  if (isFailover !== true) return undefined;
  if (retirementIn(record, clusterId) !== undefined) return "retired";
  // An intent without a revision was stored before the last upgrade.
  const isLate = nextRevision === undefined || Math.abs(log.readAt - replacedAt) > FAILOVER_INTENT_TTL_MS;
  return isLate ? "late" : undefined;
}

/**
 * Returns the record once the data belong to the new cluster. A stored intent stays in it until
 * {@link withoutRecoveryIntent}.
 */
export function recordAfterRecovery(record: MemberRecord, intent: RecoveryIntent): MemberRecord {
  const { identity, addresses, recovery } = record;
  const { lineage, formerPeers = addresses.formerPeers } = intent;
  const { clusterId } = lineage;
  // A `--force-new-cluster` that is still among the flags must stay without effect.
  const forced = identity?.forced && { ...identity.forced, clusterId };
  const next = intent.mayBeUnlisted === true ? "following" : "none";
  // The operator has chosen the source's data as the cluster, so they may start at any address, as after a recovery by restore.
  const own = intent.isSource ? undefined : addresses.own;
  return {
    ...withAddresses(record, { own, formerPeers, predecessorPeers: identity?.peers, rejoin: undefined }),
    identity: identity && { ...identity, clusterId, forced },
    lineage,
    recovery: recovery.state === "applying" ? { ...recovery, next } : { state: next },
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

/**
 * Maps the stored form of a member's record to its states, and back.
 *
 * The stored form is that of every release: a flat list of optional fields, under the names that they had when they were added. It stays as
 * it is, because a member may go back to an earlier build. A retired member also sends a part of it to `quorate recover`.
 */
import {
  admittedIdOf,
  lineageOf,
  markOrdered,
  NONE,
  orderFor,
  type Addresses,
  type Agreement,
  type ExtraWrites,
  type Fork,
  type Identity,
  type InPlaceOrder,
  type Lineage,
  type MemberRecord,
  type OtherSide,
  type RecoveryId,
  type Retired,
} from "@quorate/lifecycle";

export interface StoredRecord extends Omit<Addresses, "own"> {
  readonly directoryId?: string | undefined;
  readonly hasBegun: boolean;
  readonly identity?: Identity | undefined;
  readonly lineage?: Lineage | undefined;
  readonly agreement?: Agreement | undefined;
  readonly admission?: { readonly memberId: bigint; readonly isGranted: boolean } | undefined;
  readonly retirement?: StoredRetirement | undefined;
  /** The first builds also set it in a split brain. It had the same effect there: the cluster doesn't give way. */
  readonly rivalId?: bigint | undefined;
  readonly peerUrls?: readonly string[] | undefined;
  readonly marksRestores?: boolean | undefined;
  readonly restoredAt?: number | undefined;
  readonly cancelled?: RecoveryId | undefined;
  /** Only builds up to cluster version 11 write it. */
  readonly failoverOrder?: FailoverOrder | undefined;
  readonly proposals?: readonly bigint[] | undefined;
  readonly successor?: Lineage | undefined;
  readonly succession?: InPlaceOrder | undefined;
  readonly mayBeUnlisted?: boolean | undefined;
  readonly outlivedBy?: readonly string[] | undefined;
  readonly isUsed?: boolean | undefined;
  readonly split?:
    { readonly clusterId: bigint; readonly rival: OtherSide; readonly isHeld: boolean } | undefined;
}

interface StoredRetirement {
  readonly cause: Retired["state"];
  readonly clusterId: bigint;
  readonly fromIndex?: number | undefined;
  readonly kept?: ExtraWrites | undefined;
}

interface FailoverOrder extends RecoveryId {
  /** The end of the source's log. */
  readonly held: Fork;
  /** The ids of failovers that were proposed earlier. */
  readonly abandoned?: readonly bigint[] | undefined;
}

/** @param clusterIdOfData Asked only for the failover order of an earlier build, which doesn't name the cluster that it replaces. */
export function decodeRecord(
  stored: StoredRecord,
  clusterIdOfData: () => bigint | undefined = () => undefined,
): MemberRecord {
  const { directoryId, identity, lineage, agreement, failoverOrder } = stored;
  const { peerUrls: own, rejoin, formerPeers, predecessorPeers, vacated, forcedFrom } = stored;
  const record: MemberRecord = {
    membership: decodeMembership(stored),
    retirement: decodeRetirement(stored),
    recovery: decodeRecovery(stored),
    cancellation: decodeCancellation(stored),
    splitBrain: decodeSplitBrain(stored),
    ...{ directoryId, identity, lineage, agreement },
    addresses: { own, rejoin, formerPeers, predecessorPeers, vacated, forcedFrom },
    notedSuccessor: stored.successor,
    proposedFailovers: stored.proposals,
    etcdRestore: {
      revivedClusterId: stored.rivalId,
      isMarked: stored.marksRestores,
      writtenAt: stored.restoredAt,
    },
  };
  if (failoverOrder === undefined || stored.succession !== undefined) return record;
  const source = lineageOf(record, clusterIdOfData() ?? (identity ?? lineage)?.clusterId ?? 0n);
  return markOrdered(record, decodeFailoverOrder(failoverOrder, source));
}

/** The keys are in the order of the schema, as earlier builds have left them. So an upgrade rewrites no file, which a full disk would refuse. */
export function encodeRecord(record: MemberRecord): StoredRecord {
  const { membership, retirement, recovery, cancellation, splitBrain, addresses, etcdRestore } = record;
  const { directoryId, identity, lineage, agreement } = record;
  const isFollowing = (recovery.state === "applying" ? recovery.next : recovery.state) === "following";
  return {
    ...{ directoryId, hasBegun: membership.state === "active", identity, lineage, agreement },
    admission: encodeAdmission(membership),
    retirement: retirement.state === "none" ? undefined : encodeRetirement(retirement),
    rejoin: addresses.rejoin,
    rivalId: etcdRestore.revivedClusterId,
    peerUrls: addresses.own,
    formerPeers: addresses.formerPeers,
    marksRestores: etcdRestore.isMarked,
    restoredAt: etcdRestore.writtenAt,
    predecessorPeers: addresses.predecessorPeers,
    cancelled: cancellation.state === "cancelled" ? cancellation.recovery : undefined,
    proposals: record.proposedFailovers,
    successor: record.notedSuccessor,
    succession: recovery.state === "applying" ? recovery.order : undefined,
    mayBeUnlisted: isFollowing || undefined,
    outlivedBy: cancellation.state === "checking" ? cancellation.predecessorUrls : undefined,
    isUsed: cancellation.state === "ruled-out" || undefined,
    split:
      splitBrain.state === "none"
        ? undefined
        : {
            clusterId: splitBrain.clusterId,
            rival: splitBrain.otherSide,
            isHeld: splitBrain.state === "fenced",
          },
    vacated: addresses.vacated,
    forcedFrom: addresses.forcedFrom,
  };
}

function decodeMembership({ hasBegun, admission }: StoredRecord): MemberRecord["membership"] {
  if (hasBegun)
    return { state: "active", admittedId: admission?.isGranted === true ? admission.memberId : undefined };
  if (admission === undefined) return { state: "blank" };
  return { state: admission.isGranted ? "admitted" : "joining", memberId: admission.memberId };
}

function encodeAdmission(membership: MemberRecord["membership"]): StoredRecord["admission"] {
  if (membership.state === "joining") return { memberId: membership.memberId, isGranted: false };
  const memberId = admittedIdOf(membership);
  return memberId === undefined ? undefined : { memberId, isGranted: true };
}

function decodeRetirement({ retirement }: StoredRecord): MemberRecord["retirement"] {
  if (retirement === undefined) return NONE;
  const { cause: state, clusterId, fromIndex, kept: extraWrites } = retirement;
  return state === "diverged"
    ? { state, clusterId, fromIndex, extraWrites }
    : { state, clusterId, extraWrites };
}

function encodeRetirement(retirement: Retired): StoredRetirement {
  const { state: cause, clusterId, extraWrites: kept } = retirement;
  return {
    cause,
    clusterId,
    fromIndex: retirement.state === "diverged" ? retirement.fromIndex : undefined,
    kept,
  };
}

function decodeRecovery({ succession: order, mayBeUnlisted }: StoredRecord): MemberRecord["recovery"] {
  const state = mayBeUnlisted === true ? "following" : "none";
  return order === undefined ? { state } : { state: "applying", order, next: state };
}

/**
 * Earlier builds don't clear one field when they set the next. And `cancelled` is written first, to another file, so a kill may leave two.
 * An unfinished check is repeated then.
 */
function decodeCancellation({ outlivedBy, isUsed, cancelled }: StoredRecord): MemberRecord["cancellation"] {
  if (outlivedBy !== undefined) return { state: "checking", predecessorUrls: outlivedBy };
  if (cancelled !== undefined) return { state: "cancelled", recovery: cancelled };
  return isUsed === true ? { state: "ruled-out" } : NONE;
}

function decodeSplitBrain({ split }: StoredRecord): MemberRecord["splitBrain"] {
  if (split === undefined) return NONE;
  return { state: split.isHeld ? "fenced" : "serving", clusterId: split.clusterId, otherSide: split.rival };
}

function decodeFailoverOrder(order: FailoverOrder, source: Lineage): InPlaceOrder {
  const { clusterId, held: fork, orderedAt: at, abandoned = [] } = order;
  const others = abandoned.map((id) => ({ clusterId: id, ancestors: [] }));
  return orderFor({ clusterId, source, fork, others, at, revision: undefined, isFailover: true });
}

import { parseSideState, SIDE_STATE_NAMES, type SideReport, type PeerGossip } from "@quorate/lifecycle";
import type { Ancestor, Lineage, Origin } from "@quorate/lineage";
import { toSafeCounter, decodeMessage, quorate, revisionOf, unsignedId, wireId } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import { optionalMemberId, termFromWire } from "../raft-numbers";
import type { StoreCapacity } from "./store-capacity";
import { memberFromWire, memberToWire, type NodeMember } from "./node-status";

const wire = quorate.internal.v1;

/** A message in which a raft node announces which member it believes to be the leader. */
export interface LeaderNotice extends PeerGossip {
  readonly sender: MemberId;
  readonly term: Term;
  readonly leader: MemberId | undefined;
  /** The sender's own attributes, so that every member can list all members. */
  readonly member: NodeMember | undefined;
  /** The free space in the store. Only a leader with the auto-compaction mode "space" reports it. */
  readonly room?: StoreCapacity | undefined;
  /** True if the leader has no memory for more leases, so that gateways must refuse new leases. */
  readonly isFullOfLeases?: boolean;
  /** How often the sender has reconnected to a broker since its start. Absent if it never has. */
  readonly reconnects?: number;
  /**
   * How long the cluster may be without a leader before clients are told. See the function
   * `leaderLostAfterMs`.
   */
  readonly leaderLostAfterMs: number;
  /**
   * The lineage of the sender's cluster: its identity, and the identities of the clusters that it replaced.
   */
  readonly lineage?: Lineage | undefined;
}

export function encodeLeaderNotice(notice: LeaderNotice): Uint8Array {
  const {
    sender,
    term,
    leader,
    member,
    room: storeCapacity,
    lineage,
    rival: otherCluster,
    sideReport: splitBrainReport,
  } = notice;
  return wire.LeaderNotice.encode({
    sender: wireId(sender),
    term,
    leader: wireId(leader ?? 0n),
    member: member === undefined ? null : memberToWire(member),
    room: storeCapacity ?? null,
    isFullOfLeases: notice.isFullOfLeases || null,
    reconnects: notice.reconnects || null,
    leaderLostAfterMs: notice.leaderLostAfterMs,
    lineage: lineage === undefined ? [] : [lineage, ...lineage.ancestors].map(identityToWire),
    vacated: notice.vacated?.map(({ memberId, url }) => ({ memberId: wireId(memberId), url })) ?? [],
    rival:
      otherCluster === undefined ? null : { ...otherCluster, isUnrelated: otherCluster.isUnrelated === true },
    claim: splitBrainReport === undefined ? null : splitBrainReportToWire(splitBrainReport),
    isUnused: notice.isUnused || null,
    outlived:
      lineage?.outlived?.map(({ clusterId, orderedAt }) =>
        identityToWire({ clusterId, replacedAt: orderedAt }),
      ) ?? [],
    restoredIndex: lineage?.restoredIndex ?? null,
    origin: lineage?.origin === undefined ? null : originToWire(lineage.origin),
  }).finish();
}

/** @throws {DecodeError} */
export function decodeLeaderNotice(bytes: Uint8Array): LeaderNotice {
  const message = decodeMessage("LeaderNotice", wire.LeaderNotice, bytes);
  const splitBrainReport = message.claim && splitBrainReportFromWire(message.claim);
  return {
    sender: unsignedId(message.sender) as MemberId,
    term: termFromWire(message.term),
    leader: optionalMemberId(message.leader),
    member: message.member ? memberFromWire(message.member) : undefined,
    ...(message.room && { room: storeCapacityFromWire(message.room) }),
    ...(message.isFullOfLeases && { isFullOfLeases: true }),
    ...(message.reconnects > 0 && { reconnects: message.reconnects }),
    leaderLostAfterMs: message.leaderLostAfterMs,
    ...(message.lineage.length > 0 && { lineage: lineageFromWire(message) }),
    ...(message.vacated.length > 0 && {
      vacated: message.vacated.map(({ memberId, url }) => ({
        memberId: unsignedId(memberId ?? 0),
        url: url ?? "",
      })),
    }),
    ...(message.rival && { rival: otherClusterFromWire(message.rival) }),
    ...(splitBrainReport && { sideReport: splitBrainReport }),
    ...(message.isUnused && { isUnused: true }),
  };
}

function lineageFromWire({
  lineage,
  outlived,
  restoredIndex,
  origin,
}: quorate.internal.v1.LeaderNotice): Lineage {
  const [currentIdentity, ...ancestors] = lineage.map(identityFromWire);
  /** The clusters that a recovery created to replace this cluster, but that this cluster has outlived. */
  const outlivedSuccessors = outlived
    .map(identityFromWire)
    .map(({ clusterId, replacedAt = 0 }) => ({ clusterId, orderedAt: replacedAt }));
  return {
    ...currentIdentity!,
    ancestors,
    ...(outlivedSuccessors.length > 0 && { outlived: outlivedSuccessors }),
    ...(restoredIndex != null && { restoredIndex: toSafeCounter(restoredIndex, "restored_index") }),
    ...(origin && { origin: originFromWire(origin) }),
  };
}

function originToWire({
  clusterId,
  mark = 0,
  rollbacks,
  hasJumped,
  ...indexAndRevision
}: Origin): quorate.internal.v1.Origin.$Properties {
  return {
    ...indexAndRevision,
    clusterId: wireId(clusterId),
    mark,
    rollbacks: rollbacks ?? null,
    hasJumped: hasJumped || null,
  };
}

function originFromWire({
  clusterId,
  mark,
  index,
  revision,
  rollbacks,
  hasJumped,
}: quorate.internal.v1.Origin.$Properties): Origin {
  return {
    clusterId: unsignedId(clusterId ?? 0),
    ...(mark ? { mark } : {}),
    index: toSafeCounter(index ?? 0, "index"),
    revision: revisionOf(revision ?? 0),
    ...(rollbacks != null && { rollbacks }),
    ...(hasJumped === true && { hasJumped }),
  };
}

function splitBrainReportToWire({
  state,
  from,
  about,
  orderedAt,
}: SideReport): quorate.internal.v1.Claim.$Properties {
  return { kind: SIDE_STATE_NAMES[state], from: wireId(from), about: wireId(about), orderedAt };
}

/**
 * Converts a split-brain report (the state of the sender's cluster in a conflict with another cluster) from
 * its protobuf form. Returns `undefined` if the reported state is known only to a newer release.
 */
function splitBrainReportFromWire({
  kind,
  from,
  about,
  orderedAt,
}: quorate.internal.v1.Claim.$Properties): SideReport | undefined {
  const state = parseSideState(kind);
  const clusterIds = { from: unsignedId(from ?? 0), about: unsignedId(about ?? 0) };
  return state && { state, ...clusterIds, orderedAt: toSafeCounter(orderedAt ?? 0, "ordered_at") };
}

function identityToWire({
  clusterId,
  mark = 0,
  fork,
  replacedAt,
  isFailover,
  isInPlace,
  nextRevision,
}: Ancestor): quorate.internal.v1.ClusterIdentity.$Properties {
  const forkFields = fork && {
    forkTerm: fork.term,
    forkIndex: fork.index,
    forkRevision: fork.revision,
  };
  return {
    clusterId: wireId(clusterId),
    mark,
    ...forkFields,
    replacedAt: replacedAt ?? null,
    isFailover: isFailover ?? null,
    isInPlace: isInPlace ?? null,
    nextRevision: nextRevision ?? null,
  };
}

function identityFromWire(clusterIdentity: quorate.internal.v1.ClusterIdentity.$Properties): Ancestor {
  const { clusterId, mark, forkTerm, forkIndex, forkRevision } = clusterIdentity;
  const replacedAt = toSafeCounter(clusterIdentity.replacedAt ?? 0, "replaced_at");
  const nextRevision = toSafeCounter(clusterIdentity.nextRevision ?? 0, "next_revision");
  const forkPoint = {
    term: termFromWire(forkTerm),
    index: toSafeCounter(forkIndex, "index"),
    revision: revisionOf(forkRevision ?? 0),
  };
  return {
    clusterId: unsignedId(clusterId ?? 0),
    ...(mark ? { mark } : {}),
    ...(forkPoint.term > 0 && { fork: forkPoint }),
    ...(replacedAt > 0 && { replacedAt }),
    ...(clusterIdentity.isFailover === true && { isFailover: true }),
    ...(clusterIdentity.isInPlace === true && { isInPlace: true }),
    ...(nextRevision > 0 && { nextRevision }),
  };
}

function otherClusterFromWire({
  url,
  isSuccessor,
  isUnrelated,
}: quorate.internal.v1.Rival.$Properties): PeerGossip["rival"] {
  return { url: url ?? "", isSuccessor: isSuccessor === true, isUnrelated: isUnrelated === true };
}

function storeCapacityFromWire(wireCapacity: quorate.internal.v1.Room.$Properties): StoreCapacity {
  return {
    revision: toSafeCounter(wireCapacity.revision ?? 0, "revision"),
    quotaBytes: toSafeCounter(wireCapacity.quotaBytes ?? 0, "quota_bytes"),
    freeBytes: toSafeCounter(wireCapacity.freeBytes ?? 0, "free_bytes"),
    historyBytes: toSafeCounter(wireCapacity.historyBytes ?? 0, "history_bytes"),
    keptMs: toSafeCounter(wireCapacity.keptMs ?? 0, "kept_ms"),
    waitMs: toSafeCounter(wireCapacity.waitMs ?? 0, "wait_ms"),
  };
}

/**
 * True if a leader notice has a lower term than the previous notice from the same sender. A previous notice
 * that names no leader doesn't count: a candidate announces its new term before the term is durable, and may
 * restart with the old term.
 *
 * @param lastNotice The sender's previous notice, or `undefined` if there is none.
 */
export function isStaleNotice(
  notice: Pick<LeaderNotice, "term">,
  lastNotice: Pick<LeaderNotice, "term" | "leader"> | undefined,
): boolean {
  return lastNotice?.leader !== undefined && lastNotice.term > notice.term;
}

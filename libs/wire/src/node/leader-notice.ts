import { parseSideState, SIDE_STATE_NAMES, type SideReport, type PeerGossip } from "@quorate/lifecycle";
import type { Ancestor, Lineage, Origin } from "@quorate/lineage";
import { toSafeCounter, decodeMessage, quorate, revisionOf, unsignedId, wireId } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import { optionalMemberId, termFromWire } from "../raft-numbers";
import type { StoreCapacity } from "./store-capacity";
import { memberFromWire, memberToWire, type NodeMember } from "./node-status";

const wire = quorate.internal.v1;

/** A node's view of who leads. */
export interface LeaderNotice extends PeerGossip {
  readonly sender: MemberId;
  readonly term: Term;
  readonly leader: MemberId | undefined;
  /** The sender's own attributes, so that every member can list all members. */
  readonly member: NodeMember | undefined;
  readonly room?: StoreCapacity | undefined;
  readonly isFullOfLeases?: boolean;
  /** See `leaderLostAfterMs`. */
  readonly leaderLostAfterMs: number;
  /** The lineage of the sender's cluster. */
  readonly lineage?: Lineage | undefined;
}

export function encodeLeaderNotice(notice: LeaderNotice): Uint8Array {
  const { sender, term, leader, member, room, lineage, rival, sideReport } = notice;
  return wire.LeaderNotice.encode({
    sender: wireId(sender),
    term,
    leader: wireId(leader ?? 0n),
    member: member === undefined ? null : memberToWire(member),
    room: room ?? null,
    isFullOfLeases: notice.isFullOfLeases || null,
    leaderLostAfterMs: notice.leaderLostAfterMs,
    lineage: lineage === undefined ? [] : [lineage, ...lineage.ancestors].map(identityToWire),
    vacated: notice.vacated?.map(({ memberId, url }) => ({ memberId: wireId(memberId), url })) ?? [],
    rival: rival === undefined ? null : { ...rival, isUnrelated: rival.isUnrelated === true },
    claim: sideReport === undefined ? null : sideReportToWire(sideReport),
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
  const sideReport = message.claim && sideReportFromWire(message.claim);
  return {
    sender: unsignedId(message.sender) as MemberId,
    term: termFromWire(message.term),
    leader: optionalMemberId(message.leader),
    member: message.member ? memberFromWire(message.member) : undefined,
    ...(message.room && { room: storeCapacityFromWire(message.room) }),
    ...(message.isFullOfLeases && { isFullOfLeases: true }),
    leaderLostAfterMs: message.leaderLostAfterMs,
    ...(message.lineage.length > 0 && { lineage: lineageFromWire(message) }),
    ...(message.vacated.length > 0 && {
      vacated: message.vacated.map(({ memberId, url }) => ({
        memberId: unsignedId(memberId ?? 0),
        url: url ?? "",
      })),
    }),
    ...(message.rival && { rival: rivalFromWire(message.rival) }),
    ...(sideReport && { sideReport }),
    ...(message.isUnused && { isUnused: true }),
  };
}

function lineageFromWire({
  lineage,
  outlived,
  restoredIndex,
  origin,
}: quorate.internal.v1.LeaderNotice): Lineage {
  const [current, ...ancestors] = lineage.map(identityFromWire);
  const successors = outlived
    .map(identityFromWire)
    .map(({ clusterId, replacedAt = 0 }) => ({ clusterId, orderedAt: replacedAt }));
  return {
    ...current!,
    ancestors,
    ...(successors.length > 0 && { outlived: successors }),
    ...(restoredIndex != null && { restoredIndex: toSafeCounter(restoredIndex, "restored_index") }),
    ...(origin && { origin: originFromWire(origin) }),
  };
}

function originToWire({
  clusterId,
  mark = 0,
  rollbacks,
  hasJumped,
  ...state
}: Origin): quorate.internal.v1.Origin.$Properties {
  return {
    ...state,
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

function sideReportToWire({
  state,
  from,
  about,
  orderedAt,
}: SideReport): quorate.internal.v1.Claim.$Properties {
  return { kind: SIDE_STATE_NAMES[state], from: wireId(from), about: wireId(about), orderedAt };
}

/** Converts a side report. Returns `undefined` for a state that only a newer release knows. */
function sideReportFromWire({
  kind,
  from,
  about,
  orderedAt,
}: quorate.internal.v1.Claim.$Properties): SideReport | undefined {
  const state = parseSideState(kind);
  const ids = { from: unsignedId(from ?? 0), about: unsignedId(about ?? 0) };
  return state && { state, ...ids, orderedAt: toSafeCounter(orderedAt ?? 0, "ordered_at") };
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
  const fork = {
    term: termFromWire(forkTerm),
    index: toSafeCounter(forkIndex, "index"),
    revision: revisionOf(forkRevision ?? 0),
  };
  return {
    clusterId: unsignedId(clusterId ?? 0),
    ...(mark ? { mark } : {}),
    ...(fork.term > 0 && { fork }),
    ...(replacedAt > 0 && { replacedAt }),
    ...(clusterIdentity.isFailover === true && { isFailover: true }),
    ...(clusterIdentity.isInPlace === true && { isInPlace: true }),
    ...(nextRevision > 0 && { nextRevision }),
  };
}

function rivalFromWire({
  url,
  isSuccessor,
  isUnrelated,
}: quorate.internal.v1.Rival.$Properties): PeerGossip["rival"] {
  return { url: url ?? "", isSuccessor: isSuccessor === true, isUnrelated: isUnrelated === true };
}

function storeCapacityFromWire(room: quorate.internal.v1.Room.$Properties): StoreCapacity {
  return {
    revision: toSafeCounter(room.revision ?? 0, "revision"),
    quotaBytes: toSafeCounter(room.quotaBytes ?? 0, "quota_bytes"),
    freeBytes: toSafeCounter(room.freeBytes ?? 0, "free_bytes"),
    historyBytes: toSafeCounter(room.historyBytes ?? 0, "history_bytes"),
    keptMs: toSafeCounter(room.keptMs ?? 0, "kept_ms"),
    waitMs: toSafeCounter(room.waitMs ?? 0, "wait_ms"),
  };
}

/**
 * Returns whether a notice is older than the last one of its sender, because its term is lower. A last notice
 * without a leader doesn't count: a candidate announces its new term before that is durable, and may have
 * restarted without it.
 *
 * @param last `undefined` if the sender has sent no notice yet.
 */
export function isStaleNotice(
  notice: Pick<LeaderNotice, "term">,
  last: Pick<LeaderNotice, "term" | "leader"> | undefined,
): boolean {
  return last?.leader !== undefined && last.term > notice.term;
}

import type { LeaseId } from "@quorate/lease";
import type { Ancestor, Lineage } from "@quorate/lifecycle";
import type { Revision } from "@quorate/mvcc";
import {
  alarmsFromWire,
  counterOf,
  decodeMessage,
  quorate,
  revisionOf,
  saturatingNumber,
  signedId,
  unsignedId,
  wireAlarm,
  wireId,
  type etcdserverpb,
} from "@quorate/protocol";
import { type MemberRole, isLearnerRole, roleOfLearnerFlag, type VoterSets } from "@quorate/quorum";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import type { Alarm } from "@quorate/state-machine";
import { knownMember, termOf } from "../raft-numbers";
import type { Room } from "./room";

const wire = quorate.internal.v1;

/** The status that a raft-node reports. */
export interface NodeStatus {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  readonly term: Term;
  readonly leader: MemberId | undefined;
  readonly lastIndex: LogIndex;
  /** The term of that entry. Missing from earlier builds. */
  readonly lastTerm?: Term;
  /** Set during a joint configuration, which needs a majority of each of the two. */
  readonly joint?: VoterSets<bigint> | undefined;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly revision: Revision;
  /** -1 before the first compaction. */
  readonly compactRevision: Revision;
  readonly dbSizeBytes: number;
  /** Equal on all members at equal `appliedIndex`. */
  readonly effectHash: number;
  readonly members: readonly NodeMember[];
  /** The program's version. */
  readonly version: string;
  readonly incarnation: number;
  /** Size of the keys and values in all stored rows. The quota limits this size. */
  readonly storedBytes: number;
  /** 0: no quota. */
  readonly quotaBytes: number;
  /** The active alarms. */
  readonly alarms: readonly Alarm[];
  /** True if the log has lost entries. Until it has them again, the member serves no requests and can't lead. */
  readonly repairing: boolean;
  /** Unsafe options of this start, such as "--force-new-cluster". The operator must remove them again. */
  readonly unsafeOptions: readonly string[];
  /** The cluster version, which decides how members apply entries. */
  readonly clusterVersion: number;
  /** The highest cluster version that this member supports. */
  readonly clusterVersionMax: number;
  readonly integrity: IntegrityStatus;
  /** Index of the entry that the member waits at, because it can't apply it; 0: none. */
  readonly heldIndex: number;
  /** Number of requests since the start that had no effect, because no member could apply them. */
  readonly voidedRequests: number;
  /** What healing does or waits for, as a text for people. Only a leader has one. */
  readonly healing?: string;
  /** Fields of the answer to `Maintenance.Status` that gateways pass on unchanged. */
  readonly statusResponse?: etcdserverpb.StatusResponse.$Properties;
  /** Metrics in Prometheus's text format, if the request asked for them. */
  readonly metrics?: string;
  /** The leases that expired lately, if the request asked for them and there are any. */
  readonly expired?: ExpiredLeaseList;
  /** Set if the request asked for them and there are any. */
  readonly notes?: readonly AgedNote[];
  /** The answer to the request's `timeline`, in JSON. */
  readonly timeline?: string;
}

/** What a process tells about itself; see `Note` in node.proto. */
export interface Note {
  readonly sender: string;
  readonly kind: string;
  readonly json: string;
}

export interface AgedNote extends Note {
  readonly ageMs: number;
}

export interface ExpiredLeaseList {
  /** In the order of the log. */
  readonly leases: readonly ExpiredLease[];
  /** Leases that expired up to this log entry may be missing. */
  readonly forgottenUpTo: number;
}

/** A lease that nobody renewed. */
export interface ExpiredLease {
  readonly id: LeaseId;
  /** The revision at which its keys were deleted. */
  readonly revision: Revision;
  /** An applied log entry, at or after the one that ended the lease. */
  readonly index: number;
}

/** Numbers of checks since the member's start that were completed and found no damage in its own data. */
export interface IntegrityStatus {
  readonly stateScrubs: number;
  readonly logScrubs: number;
  /** Comparisons of the hashes of all members that answered. Only a leader makes them. */
  readonly hashChecks: number;
}

export interface NodeMember {
  readonly id: MemberId;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly role: MemberRole;
}

/** A node's view of who leads. */
export interface LeaderNotice {
  readonly sender: MemberId;
  readonly term: Term;
  readonly leader: MemberId | undefined;
  /** The sender's own attributes, so that every member can list all members. */
  readonly member: NodeMember | undefined;
  readonly room?: Room | undefined;
  readonly isFullOfLeases?: boolean;
  /** The sender's history. Missing from earlier builds. */
  readonly lineage?: Lineage | undefined;
}

export interface NodeStatusRequest {
  /** Whether the answer shall have the member's metrics. */
  readonly metrics: boolean;
  /** Set: the answer shall have the leases that expired after this log entry. */
  readonly expiredAfter?: number;
  /** A note for the member to keep. */
  readonly note?: Note;
  /** Whether the answer shall have the notes. */
  readonly notes?: boolean;
  /** A query of the timeline, in JSON. */
  readonly timeline?: string;
}

export function encodeNodeStatusRequest(request: NodeStatusRequest): Uint8Array {
  return wire.NodeStatusRequest.encode(request).finish();
}

/** @throws {DecodeError} */
export function decodeNodeStatusRequest(bytes: Uint8Array): NodeStatusRequest {
  const { metrics, expiredAfter, note, notes, timeline } = decodeMessage(
    "NodeStatusRequest",
    wire.NodeStatusRequest,
    bytes,
  );
  return {
    metrics,
    ...(expiredAfter != null && { expiredAfter: saturatingNumber(expiredAfter) }),
    ...(note && { note: noteOf(note) }),
    ...(notes && { notes }),
    ...(timeline !== "" && { timeline }),
  };
}

function noteOf({ sender, kind, json, ageMs }: quorate.internal.v1.Note.$Properties): AgedNote {
  return { sender: sender ?? "", kind: kind ?? "", json: json ?? "", ageMs: ageMs ?? 0 };
}

export function encodeNodeStatus(status: NodeStatus): Uint8Array {
  return wire.NodeStatus.encode({
    ...status,
    clusterId: wireId(status.clusterId),
    memberId: wireId(status.memberId),
    leader: wireId(status.leader ?? 0n),
    members: status.members.map(wireMember),
    incomingVoters: status.joint?.incoming.map(wireId) ?? [],
    outgoingVoters: status.joint?.outgoing.map(wireId) ?? [],
    alarms: status.alarms.map(wireAlarm),
    unsafeOptions: [...status.unsafeOptions],
    notes: [...(status.notes ?? [])],
    ...(status.expired && {
      expiredLeases: status.expired.leases.map(({ id, revision, index }) => ({
        lease: wireId(id),
        revision,
        index,
      })),
      expiredForgottenUpTo: status.expired.forgottenUpTo,
    }),
  }).finish();
}

/** @throws {DecodeError} */
export function decodeNodeStatus(bytes: Uint8Array): NodeStatus {
  const message = decodeMessage("NodeStatus", wire.NodeStatus, bytes);
  return {
    clusterId: unsignedId(message.clusterId),
    memberId: unsignedId(message.memberId) as MemberId,
    term: termOf(message.term),
    leader: knownMember(message.leader),
    lastIndex: counterOf(message.lastIndex, "last_index") as LogIndex,
    ...(saturatingNumber(message.lastTerm) > 0 && { lastTerm: termOf(message.lastTerm) }),
    ...(message.outgoingVoters.length > 0 && {
      joint: {
        incoming: message.incomingVoters.map(unsignedId),
        outgoing: message.outgoingVoters.map(unsignedId),
      },
    }),
    commitIndex: counterOf(message.commitIndex, "commit_index") as LogIndex,
    appliedIndex: counterOf(message.appliedIndex, "applied_index") as LogIndex,
    revision: revisionOf(message.revision),
    compactRevision: saturatingNumber(message.compactRevision) as Revision,
    dbSizeBytes: counterOf(message.dbSizeBytes, "db_size_bytes"),
    effectHash: message.effectHash,
    members: message.members.map(memberOf),
    version: message.version,
    incarnation: message.incarnation,
    storedBytes: counterOf(message.storedBytes, "stored_bytes"),
    quotaBytes: counterOf(message.quotaBytes, "quota_bytes"),
    alarms: alarmsFromWire(message.alarms),
    unsafeOptions: message.unsafeOptions,
    clusterVersion: message.clusterVersion,
    clusterVersionMax: message.clusterVersionMax,
    integrity: {
      stateScrubs: message.integrity?.stateScrubs ?? 0,
      logScrubs: message.integrity?.logScrubs ?? 0,
      hashChecks: message.integrity?.hashChecks ?? 0,
    },
    repairing: message.repairing,
    heldIndex: counterOf(message.heldIndex, "held_index"),
    voidedRequests: counterOf(message.voidedRequests, "voided_requests"),
    ...(message.statusResponse && { statusResponse: message.statusResponse }),
    ...(message.healing !== "" && { healing: message.healing }),
    ...(message.metrics !== "" && { metrics: message.metrics }),
    ...(message.notes.length > 0 && { notes: message.notes.map(noteOf) }),
    ...(message.timeline !== "" && { timeline: message.timeline }),
    ...(message.expiredLeases.length > 0 && { expired: expiredLeasesOf(message) }),
  };
}

function expiredLeasesOf({
  expiredLeases,
  expiredForgottenUpTo,
}: quorate.internal.v1.NodeStatus): ExpiredLeaseList {
  return {
    leases: expiredLeases.map(({ lease, revision, index }) => ({
      id: signedId(lease ?? 0) as LeaseId,
      revision: saturatingNumber(revision ?? 0) as Revision,
      index: saturatingNumber(index ?? 0),
    })),
    forgottenUpTo: saturatingNumber(expiredForgottenUpTo),
  };
}

export function encodeLeaderNotice(notice: LeaderNotice): Uint8Array {
  const { sender, term, leader, member, room, lineage } = notice;
  return wire.LeaderNotice.encode({
    sender: wireId(sender),
    term,
    leader: wireId(leader ?? 0n),
    member: member === undefined ? null : wireMember(member),
    room: room ?? null,
    isFullOfLeases: notice.isFullOfLeases || null,
    lineage: lineage === undefined ? [] : [lineage, ...lineage.ancestors].map(wireHistory),
  }).finish();
}

/** @throws {DecodeError} */
export function decodeLeaderNotice(bytes: Uint8Array): LeaderNotice {
  const message = decodeMessage("LeaderNotice", wire.LeaderNotice, bytes);
  const [history, ...ancestors] = message.lineage.map(historyOf);
  return {
    sender: unsignedId(message.sender) as MemberId,
    term: termOf(message.term),
    leader: knownMember(message.leader),
    member: message.member ? memberOf(message.member) : undefined,
    ...(message.room && { room: roomOf(message.room) }),
    ...(message.isFullOfLeases && { isFullOfLeases: true }),
    ...(history && { lineage: { ...history, ancestors } }),
  };
}

function wireHistory({ clusterId, mark = 0, fork }: Ancestor): quorate.internal.v1.History.$Properties {
  const end = fork && { forkTerm: fork.term, forkIndex: fork.index, forkRevision: fork.revision };
  return { clusterId: wireId(clusterId), mark, ...end };
}

function historyOf(history: quorate.internal.v1.History.$Properties): Ancestor {
  const { clusterId, mark, forkTerm, forkIndex, forkRevision } = history;
  const fork = {
    term: termOf(forkTerm),
    index: counterOf(forkIndex, "index"),
    revision: revisionOf(forkRevision ?? 0),
  };
  return { clusterId: unsignedId(clusterId ?? 0), ...(mark ? { mark } : {}), ...(fork.term > 0 && { fork }) };
}

function roomOf(room: quorate.internal.v1.Room.$Properties): Room {
  return {
    revision: counterOf(room.revision ?? 0, "revision"),
    quotaBytes: counterOf(room.quotaBytes ?? 0, "quota_bytes"),
    freeBytes: counterOf(room.freeBytes ?? 0, "free_bytes"),
    historyBytes: counterOf(room.historyBytes ?? 0, "history_bytes"),
    keptMs: counterOf(room.keptMs ?? 0, "kept_ms"),
    waitMs: counterOf(room.waitMs ?? 0, "wait_ms"),
  };
}

/**
 * Returns whether a notice is older than the last one of its sender, because its term is lower. A last notice without a leader
 * doesn't count: a candidate announces its new term before that is durable, and may have restarted without it.
 *
 * @param last `undefined` if the sender has sent no notice yet.
 */
export function isLateNotice(
  notice: Pick<LeaderNotice, "term">,
  last: Pick<LeaderNotice, "term" | "leader"> | undefined,
): boolean {
  return last?.leader !== undefined && last.term > notice.term;
}

/** Also used for the members in other messages. */
export function wireMember(member: NodeMember): quorate.internal.v1.NodeMember.$Properties {
  return {
    id: wireId(member.id),
    name: member.name,
    peerUrls: [...member.peerUrls],
    clientUrls: [...member.clientUrls],
    learner: isLearnerRole(member.role),
  };
}

export function memberOf(member: quorate.internal.v1.NodeMember.$Properties): NodeMember {
  return {
    id: unsignedId(member.id ?? 0) as MemberId,
    name: member.name ?? "",
    peerUrls: member.peerUrls ?? [],
    clientUrls: member.clientUrls ?? [],
    role: roleOfLearnerFlag(member.learner),
  };
}

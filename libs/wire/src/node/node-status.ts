import type { Revision } from "@quorate/mvcc";
import {
  alarmsFromWire,
  toSafeCounter,
  decodeMessage,
  quorate,
  revisionOf,
  saturatingNumber,
  unsignedId,
  wireAlarm,
  wireId,
  type etcdserverpb,
} from "@quorate/protocol";
import {
  isLearnerRole,
  roleOfLearnerFlag,
  type MemberRole,
  type StandbyFlag,
  type VoterSets,
} from "@quorate/quorum";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import type { Alarm } from "@quorate/state-machine";
import { optionalMemberId, termFromWire } from "../raft-numbers";

const wire = quorate.internal.v1;

/** The status that a raft-node reports. */
export interface NodeStatus {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  readonly term: Term;
  readonly leader: MemberId | undefined;
  readonly lastIndex: LogIndex;
  /** The term of the last log entry. Missing while the log is empty. */
  readonly lastTerm?: Term;
  /** The two sets of voters during a joint configuration, which needs a majority of each. */
  readonly joint?: VoterSets<bigint> | undefined;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly revision: Revision;
  /** The revision of the last compaction, or -1 if there has been none. */
  readonly compactRevision: Revision;
  readonly dbSizeBytes: number;
  /** A hash over the changes of all applied entries. It is equal on all members at equal `appliedIndex`. */
  readonly effectHash: number;
  readonly members: readonly NodeMember[];
  /** The program's version. */
  readonly version: string;
  /** The member's start count, which rises with each restart. */
  readonly incarnation: number;
  /** Size of the keys and values in all stored rows. The quota limits this size. */
  readonly storedBytes: number;
  /** The limit for `storedBytes`, or 0 if there is no quota. */
  readonly quotaBytes: number;
  /** The active alarms. */
  readonly alarms: readonly Alarm[];
  /** The ids of removed members for which an alarm is still active. Missing if there are none. */
  readonly removedWithAlarm?: readonly bigint[];
  /**
   * True if the member's log has lost entries. Until the entries are replicated again, the member serves no
   * requests and can't become leader.
   */
  readonly repairing: boolean;
  /**
   * The unsafe options with which the member was started, such as "--force-new-cluster". The operator must
   * remove them again.
   */
  readonly unsafeOptions: readonly string[];
  /** The cluster version, which decides how members apply entries. */
  readonly clusterVersion: number;
  /** The highest cluster version that this member supports. */
  readonly clusterVersionMax: number;
  /** The numbers of integrity checks that the member has passed. */
  readonly integrity: IntegrityStatus;
  /**
   * The index of a log entry that the member can't apply, and at which it is therefore blocked. 0 means that
   * the member isn't blocked.
   */
  readonly heldIndex: number;
  /**
   * The number of requests, since this member started, that had no effect because no member could apply them.
   */
  readonly voidedRequests: number;
  /**
   * A human-readable text that says what the automatic replacement of failed members is doing or waiting for.
   * Only the leader reports this text.
   */
  readonly healing?: string;
  /** The state of the witness, as this member sees it. */
  readonly witness?: string;
  /**
   * The witness keys: the addresses of the objects that half of the current voters may claim, to continue
   * without the other half. Missing if there are none.
   */
  readonly witnessObjects?: readonly string[];
  /**
   * The version of the users and roles that the member has applied: see `authVersionOf`. Missing if the
   * member doesn't report it.
   */
  readonly authVersion?: number;
  /** Fields of the response to `Maintenance.Status` that gateways pass on unchanged. */
  readonly statusResponse?: etcdserverpb.StatusResponse.$Properties;
}

/**
 * Counts the integrity checks, since the member started, that completed without finding corruption in the
 * member's own data.
 */
export interface IntegrityStatus {
  /** The number of passed checks of the stored state for corruption. */
  readonly stateScrubs: number;
  /** The number of passed checks of the Raft log for corruption. */
  readonly logScrubs: number;
  /**
   * The number of times that the state hashes of all responding members were compared. Only a leader does
   * this.
   */
  readonly hashChecks: number;
}

export interface NodeMember extends StandbyFlag {
  readonly id: MemberId;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly role: MemberRole;
}

export function encodeNodeStatus(status: NodeStatus): Uint8Array {
  return wire.NodeStatus.encode(statusToWire(status)).finish();
}

export function statusToWire(status: NodeStatus): quorate.internal.v1.NodeStatus.$Properties {
  return {
    ...status,
    clusterId: wireId(status.clusterId),
    memberId: wireId(status.memberId),
    leader: wireId(status.leader ?? 0n),
    members: status.members.map(memberToWire),
    incomingVoters: status.joint?.incoming.map(wireId) ?? [],
    outgoingVoters: status.joint?.outgoing.map(wireId) ?? [],
    alarms: status.alarms.map(wireAlarm),
    removedWithAlarm: status.removedWithAlarm?.map(wireId) ?? [],
    unsafeOptions: [...status.unsafeOptions],
    witnessObjects: [...(status.witnessObjects ?? [])],
  };
}

/** @throws {DecodeError} */
export function decodeNodeStatus(bytes: Uint8Array): NodeStatus {
  return statusFromWire(decodeMessage("NodeStatus", wire.NodeStatus, bytes));
}

/** @throws {DecodeError} */
export function statusFromWire(message: quorate.internal.v1.NodeStatus): NodeStatus {
  return {
    clusterId: unsignedId(message.clusterId),
    memberId: unsignedId(message.memberId) as MemberId,
    term: termFromWire(message.term),
    leader: optionalMemberId(message.leader),
    lastIndex: toSafeCounter(message.lastIndex, "last_index") as LogIndex,
    ...(saturatingNumber(message.lastTerm) > 0 && { lastTerm: termFromWire(message.lastTerm) }),
    ...(message.outgoingVoters.length > 0 && {
      joint: {
        incoming: message.incomingVoters.map(unsignedId),
        outgoing: message.outgoingVoters.map(unsignedId),
      },
    }),
    commitIndex: toSafeCounter(message.commitIndex, "commit_index") as LogIndex,
    appliedIndex: toSafeCounter(message.appliedIndex, "applied_index") as LogIndex,
    revision: revisionOf(message.revision),
    compactRevision: saturatingNumber(message.compactRevision) as Revision,
    dbSizeBytes: toSafeCounter(message.dbSizeBytes, "db_size_bytes"),
    effectHash: message.effectHash,
    members: message.members.map(memberFromWire),
    version: message.version,
    incarnation: message.incarnation,
    storedBytes: toSafeCounter(message.storedBytes, "stored_bytes"),
    quotaBytes: toSafeCounter(message.quotaBytes, "quota_bytes"),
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
    heldIndex: toSafeCounter(message.heldIndex, "held_index"),
    voidedRequests: toSafeCounter(message.voidedRequests, "voided_requests"),
    ...(message.authVersion != null && { authVersion: toSafeCounter(message.authVersion, "auth_version") }),
    ...(message.statusResponse && { statusResponse: message.statusResponse }),
    ...(message.removedWithAlarm.length > 0 && {
      removedWithAlarm: message.removedWithAlarm.map(unsignedId),
    }),
    ...(message.healing !== "" && { healing: message.healing }),
    ...(message.witness !== "" && { witness: message.witness }),
    ...(message.witnessObjects.length > 0 && { witnessObjects: message.witnessObjects }),
  };
}

/** Converts a member to its protobuf form, for the status and for other messages. */
export function memberToWire(member: NodeMember): quorate.internal.v1.NodeMember.$Properties {
  return {
    id: wireId(member.id),
    name: member.name,
    peerUrls: [...member.peerUrls],
    clientUrls: [...member.clientUrls],
    learner: isLearnerRole(member.role),
    standby: member.isStandby ?? null,
  };
}

export function memberFromWire(member: quorate.internal.v1.NodeMember.$Properties): NodeMember {
  return {
    id: unsignedId(member.id ?? 0) as MemberId,
    name: member.name ?? "",
    peerUrls: member.peerUrls ?? [],
    clientUrls: member.clientUrls ?? [],
    role: roleOfLearnerFlag(member.learner),
    ...(member.standby === true && { isStandby: true }),
  };
}

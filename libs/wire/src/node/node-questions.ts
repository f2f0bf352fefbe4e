/**
 * What a process may ask a raft-node beside its status. Each question has its own response here. In the protocol they are fields of the
 * request for a status and of its response, where members of 0.4.0 expect them.
 */
import { ParcelKind } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { Revision } from "@quorate/mvcc";
import { decodeMessage, quorate, saturatingNumber, signedId, wireId } from "@quorate/protocol";
import { encodeNodeStatus, statusOf, wireStatus, type NodeStatus } from "./node-status";

const wire = quorate.internal.v1;

export type NodeQuestion =
  | { readonly kind: "status" }
  /** The response is a {@link StatusWithNotes}. */
  | { readonly kind: "notes" }
  /** The response is a {@link StatusWithMetrics}. */
  | { readonly kind: "metrics" }
  /** The response is a {@link StatusWithTimeline}. `query` is JSON. */
  | { readonly kind: "timeline"; readonly query: string }
  /** The response is a {@link StatusWithBackups}. `query` is JSON. */
  | { readonly kind: "backups"; readonly query: string }
  /** The response is an {@link ExpiredLeaseList} of the leases that expired after this log entry. */
  | { readonly kind: "expired-leases"; readonly after: number }
  /** The member keeps the note, and answers with its status. */
  | { readonly kind: "leave-note"; readonly note: Note };

export interface StatusWithNotes extends NodeStatus {
  readonly notes: readonly AgedNote[];
}

export interface StatusWithMetrics extends StatusWithNotes {
  /** In Prometheus's text format. */
  readonly metrics: string;
}

export interface StatusWithTimeline extends NodeStatus {
  /** JSON. `undefined`: the member keeps no timeline. */
  readonly timeline: string | undefined;
}

export interface StatusWithBackups extends NodeStatus {
  /** JSON. `undefined`: the member doesn't tell what it remembers. */
  readonly backups: string | undefined;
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

/** A question that comes as a parcel and asks only for the status gets a parcel of {@link NODE_STATUSES} as its response. */
export const NODE_QUESTIONS = new ParcelKind<NodeQuestion>(encodeNodeQuestion);
export const NODE_STATUSES = new ParcelKind<NodeStatus>(encodeNodeStatus);

export function encodeNodeQuestion(question: NodeQuestion): Uint8Array {
  return wire.NodeStatusRequest.encode(wireQuestion(question)).finish();
}

function wireQuestion(question: NodeQuestion): quorate.internal.v1.NodeStatusRequest.$Properties {
  switch (question.kind) {
    case "status":
      return {};
    case "notes":
      return { notes: true };
    case "metrics":
      return { metrics: true, notes: true };
    case "timeline":
      return { timeline: question.query };
    case "backups":
      return { backups: question.query };
    case "expired-leases":
      return { expiredAfter: question.after };
    case "leave-note":
      return { note: question.note };
  }
}

/** @throws {DecodeError} */
export function decodeNodeQuestion(bytes: Uint8Array): NodeQuestion {
  const { metrics, expiredAfter, note, notes, timeline, backups } = decodeMessage(
    "NodeStatusRequest",
    wire.NodeStatusRequest,
    bytes,
  );
  if (note) return { kind: "leave-note", note: noteOf(note) };
  if (timeline !== "") return { kind: "timeline", query: timeline };
  if (backups !== "") return { kind: "backups", query: backups };
  if (expiredAfter != null) return { kind: "expired-leases", after: saturatingNumber(expiredAfter) };
  if (metrics) return { kind: "metrics" };
  return { kind: notes ? "notes" : "status" };
}

/** What a question adds to the status. */
export interface QuestionAnswer {
  readonly notes?: readonly AgedNote[];
  readonly metrics?: string;
  readonly timeline?: string | undefined;
  readonly backups?: string | undefined;
  readonly expired?: ExpiredLeaseList | undefined;
}

export function encodeQuestionAnswer(
  status: NodeStatus,
  { notes = [], metrics, timeline, backups, expired }: QuestionAnswer,
): Uint8Array {
  return wire.NodeStatus.encode({
    ...wireStatus(status),
    notes: [...notes],
    metrics: metrics ?? null,
    timeline: timeline ?? null,
    backups: backups ?? null,
    ...(expired && {
      expiredLeases: expired.leases.map(({ id, revision, index }) => ({
        lease: wireId(id),
        revision,
        index,
      })),
      expiredForgottenUpTo: expired.forgottenUpTo,
    }),
  }).finish();
}

/** Also decodes a {@link StatusWithNotes}, whose metrics are empty. @throws {DecodeError} */
export function decodeStatusWithMetrics(bytes: Uint8Array): StatusWithMetrics {
  const message = decodeMessage("NodeStatus", wire.NodeStatus, bytes);
  return { ...statusOf(message), notes: message.notes.map(noteOf), metrics: message.metrics };
}

/** @throws {DecodeError} */
export function decodeStatusWithTimeline(bytes: Uint8Array): StatusWithTimeline {
  const message = decodeMessage("NodeStatus", wire.NodeStatus, bytes);
  return { ...statusOf(message), timeline: message.timeline || undefined };
}

/** @throws {DecodeError} */
export function decodeStatusWithBackups(bytes: Uint8Array): StatusWithBackups {
  const message = decodeMessage("NodeStatus", wire.NodeStatus, bytes);
  return { ...statusOf(message), backups: message.backups || undefined };
}

/** @returns `undefined` if no lease has expired. @throws {DecodeError} */
export function decodeExpiredLeases(bytes: Uint8Array): ExpiredLeaseList | undefined {
  const message = decodeMessage("NodeStatus", wire.NodeStatus, bytes);
  return message.expiredLeases.length > 0 ? expiredLeasesOf(message) : undefined;
}

function noteOf({ sender, kind, json, ageMs }: quorate.internal.v1.Note.$Properties): AgedNote {
  return { sender: sender ?? "", kind: kind ?? "", json: json ?? "", ageMs: ageMs ?? 0 };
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

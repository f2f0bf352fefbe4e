/**
 * The queries that a process may send to a raft-node, besides that for its status. Each query has its own
 * response type here. In the protocol they are fields of the status request and of its response, where
 * members of 0.4.0 expect them.
 */
import { ParcelKind } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { Revision } from "@quorate/mvcc";
import { decodeMessage, quorate, saturatingNumber, signedId, wireId } from "@quorate/protocol";
import { encodeNodeStatus, statusFromWire, statusToWire, type NodeStatus } from "./node-status";

const wire = quorate.internal.v1;

export type NodeQuery =
  | { readonly kind: "status" }
  /** Requests the status reports that the member keeps. The response is a {@link StatusWithReports}. */
  | { readonly kind: "notes" }
  /** The response is a {@link StatusWithMetrics}. */
  | { readonly kind: "metrics" }
  /** The response is a {@link StatusWithTimeline}. `query` is JSON. */
  | { readonly kind: "timeline"; readonly query: string }
  /** The response is a {@link StatusWithBackups}. `query` is JSON. */
  | { readonly kind: "backups"; readonly query: string }
  /** The response is an {@link ExpiredLeaseList} of the leases that expired after this log entry. */
  | { readonly kind: "expired-leases"; readonly after: number }
  /** Delivers a status report. The member keeps it, and responds with its own status. */
  | { readonly kind: "leave-note"; readonly note: StatusReport };

export interface StatusWithReports extends NodeStatus {
  readonly notes: readonly StatusReportWithAge[];
}

export interface StatusWithMetrics extends StatusWithReports {
  /** The member's metrics, in Prometheus's text format. */
  readonly metrics: string;
}

export interface StatusWithTimeline extends NodeStatus {
  /** The result of the query as JSON, or `undefined` if the member keeps no timeline. */
  readonly timeline: string | undefined;
}

export interface StatusWithBackups extends NodeStatus {
  /** What the member remembers of backups, as JSON. It is `undefined` if the member doesn't report that. */
  readonly backups: string | undefined;
}

/**
 * A status report: what a gateway, fan-out or backup agent reports about itself to a member. See
 * `StatusReport` in node.proto.
 */
export interface StatusReport {
  readonly sender: string;
  readonly kind: string;
  readonly json: string;
}

export interface StatusReportWithAge extends StatusReport {
  readonly ageMs: number;
}

export interface ExpiredLeaseList {
  /** The expired leases, in the order of the log. */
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

/**
 * The parcel kind of queries. A query that comes as a parcel and requests only the status gets a parcel of
 * {@link NODE_STATUSES} as its response.
 */
export const NODE_QUERIES = new ParcelKind<NodeQuery>(encodeNodeQuery);
export const NODE_STATUSES = new ParcelKind<NodeStatus>(encodeNodeStatus);

export function encodeNodeQuery(query: NodeQuery): Uint8Array {
  return wire.NodeStatusRequest.encode(queryToWire(query)).finish();
}

function queryToWire(query: NodeQuery): quorate.internal.v1.NodeStatusRequest.$Properties {
  switch (query.kind) {
    case "status":
      return {};
    case "notes":
      return { notes: true };
    case "metrics":
      return { metrics: true, notes: true };
    case "timeline":
      return { timeline: query.query };
    case "backups":
      return { backups: query.query };
    case "expired-leases":
      return { expiredAfter: query.after };
    case "leave-note":
      return { note: query.note };
  }
}

/** @throws {DecodeError} */
export function decodeNodeQuery(bytes: Uint8Array): NodeQuery {
  const { metrics, expiredAfter, note, notes, timeline, backups } = decodeMessage(
    "NodeStatusRequest",
    wire.NodeStatusRequest,
    bytes,
  );
  if (note) return { kind: "leave-note", note: statusReportFromWire(note) };
  if (timeline !== "") return { kind: "timeline", query: timeline };
  if (backups !== "") return { kind: "backups", query: backups };
  if (expiredAfter != null) return { kind: "expired-leases", after: saturatingNumber(expiredAfter) };
  if (metrics) return { kind: "metrics" };
  return { kind: notes ? "notes" : "status" };
}

/** The fields that the response to a query adds to the status. */
export interface NodeQueryResult {
  readonly notes?: readonly StatusReportWithAge[];
  readonly metrics?: string;
  readonly timeline?: string | undefined;
  readonly backups?: string | undefined;
  readonly expired?: ExpiredLeaseList | undefined;
}

export function encodeNodeQueryResponse(
  status: NodeStatus,
  { notes = [], metrics, timeline, backups, expired }: NodeQueryResult,
): Uint8Array {
  return wire.NodeStatus.encode({
    ...statusToWire(status),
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

/**
 * Also decodes a {@link StatusWithReports}, whose metrics are empty.
 *
 * @throws {DecodeError}
 */
export function decodeStatusWithMetrics(bytes: Uint8Array): StatusWithMetrics {
  const message = decodeMessage("NodeStatus", wire.NodeStatus, bytes);
  return {
    ...statusFromWire(message),
    notes: message.notes.map(statusReportFromWire),
    metrics: message.metrics,
  };
}

/** @throws {DecodeError} */
export function decodeStatusWithTimeline(bytes: Uint8Array): StatusWithTimeline {
  const message = decodeMessage("NodeStatus", wire.NodeStatus, bytes);
  return { ...statusFromWire(message), timeline: message.timeline || undefined };
}

/** @throws {DecodeError} */
export function decodeStatusWithBackups(bytes: Uint8Array): StatusWithBackups {
  const message = decodeMessage("NodeStatus", wire.NodeStatus, bytes);
  return { ...statusFromWire(message), backups: message.backups || undefined };
}

/**
 * @returns `undefined` if no lease has expired.
 * @throws {DecodeError}
 */
export function decodeExpiredLeases(bytes: Uint8Array): ExpiredLeaseList | undefined {
  const message = decodeMessage("NodeStatus", wire.NodeStatus, bytes);
  return message.expiredLeases.length > 0 ? expiredLeasesFromWire(message) : undefined;
}

function statusReportFromWire({
  sender,
  kind,
  json,
  ageMs,
}: quorate.internal.v1.Note.$Properties): StatusReportWithAge {
  return { sender: sender ?? "", kind: kind ?? "", json: json ?? "", ageMs: ageMs ?? 0 };
}

function expiredLeasesFromWire({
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

/**
 * The queries that a process can send to a raft node, in addition to the plain status request. In this file,
 * each query has its own response type. On the wire, the queries and their results are extra fields of the
 * status request and response, because members of release 0.4.0 expect them there.
 */
import { ParcelKind } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { Revision } from "@quorate/mvcc";
import { decodeMessage, quorate, saturatingNumber, signedId, wireId } from "@quorate/protocol";
import { encodeNodeStatus, statusFromWire, statusToWire, type NodeStatus } from "./node-status";

const wire = quorate.internal.v1;

export type NodeQuery =
  | { readonly kind: "status" }
  /**
   * Requests the status reports that gateways, fan-outs and backup agents have left with the member. The
   * response is a {@link StatusWithReports}.
   */
  | { readonly kind: "notes" }
  /** Requests the member's metrics. The response is a {@link StatusWithMetrics}. */
  | { readonly kind: "metrics" }
  /**
   * Requests events from the member's timeline. `query` is JSON. The response is a
   * {@link StatusWithTimeline}.
   */
  | { readonly kind: "timeline"; readonly query: string }
  /**
   * Requests what the member knows about backups. `query` is JSON. The response is a
   * {@link StatusWithBackups}.
   */
  | { readonly kind: "backups"; readonly query: string }
  /**
   * Requests the leases that expired after the log index `after`. The response is an
   * {@link ExpiredLeaseList}.
   */
  | { readonly kind: "expired-leases"; readonly after: number }
  /** Delivers the sender's status report. The member stores the report, and responds with its own status. */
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
  /**
   * The backup information that the member has stored, as JSON, or `undefined` if the member doesn't report
   * any.
   */
  readonly backups: string | undefined;
}

/**
 * A status report: what a gateway, fan-out or backup agent reports about itself to a member. See
 * `StatusReport` in node.proto.
 */
export interface StatusReport {
  readonly sender: string;
  /** The kind of report, such as "gateway" or "presence", which determines the shape of `json`. */
  readonly kind: string;
  readonly json: string;
}

export interface StatusReportWithAge extends StatusReport {
  readonly ageMs: number;
}

export interface ExpiredLeaseList {
  /** The expired leases, in the order of the log. */
  readonly leases: readonly ExpiredLease[];
  /** The list may lack leases that expired at or before this log index. */
  readonly forgottenUpTo: number;
}

/** A lease that has expired because nobody renewed it. */
export interface ExpiredLease {
  readonly id: LeaseId;
  /** The revision at which the lease's keys were deleted. */
  readonly revision: Revision;
  /** A log index at or after the entry that ended the lease. The member has applied this index. */
  readonly index: number;
}

/**
 * The parcel kind for node queries. A parcel is a message that is passed within a process as an object,
 * without being encoded. If a plain status query arrives as a parcel, the response is a parcel too: see
 * {@link NODE_STATUSES}.
 */
export const NODE_QUERIES = new ParcelKind<NodeQuery>(encodeNodeQuery);
/** The parcel kind for status responses, which lets them be passed within a process without being encoded. */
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
 * Decodes a status response with metrics. Also accepts a {@link StatusWithReports}; `metrics` is then empty.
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

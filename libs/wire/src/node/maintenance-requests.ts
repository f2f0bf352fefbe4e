import type { Revision } from "@quorate/mvcc";
import { DecodeError, decodeMessage, etcdserverpb, quorate, saturatingNumber } from "@quorate/protocol";
import { decodeHashKvRequest } from "../etcd-api/etcd-requests";
import { decodeNodeResponse } from "./node-requests";

const wire = quorate.internal.v1;

/** A maintenance request, which goes to a single member and may take a long time. */
export type MaintenanceQuery =
  /** Returns a hash of the key-values up to `revision`; 0 means the current one. */
  | { readonly kind: "hash-kv"; readonly revision: Revision }
  /** Returns a hash of all key-values that a read at `revision` sees. */
  | { readonly kind: "hash-state"; readonly revision: Revision }
  /** Returns a hash of all stored rows. */
  | { readonly kind: "hash" }
  /**
   * Returns the storage that the keys under `prefix` use: in total, and for each key or sub-prefix directly
   * below it. The list of these starts at `from`, for paging.
   */
  | { readonly kind: "usage"; readonly prefix: Uint8Array; readonly from: Uint8Array }
  /** Returns the numbers of jobs in the work queues. */
  | { readonly kind: "queues" }
  /** Waits until the member has deleted the data that a compaction at `revision` made unreachable. */
  | { readonly kind: "compacted"; readonly revision: Revision };

/** Like {@link MaintenanceQuery}, with the clients' requests still encoded. */
export type RawMaintenanceQuery =
  | { readonly kind: "hash-kv" | "hash" | "usage"; readonly bytes: Uint8Array }
  | { readonly kind: "queues" }
  | { readonly kind: "compacted" | "hash-state"; readonly revision: Revision };

export interface MaintenanceRequest {
  readonly query: MaintenanceQuery;
  /** How long the sender waits for the response. */
  readonly timeoutMs: number;
}

/** @param timeoutMs At most 2^32-1. */
export function encodeMaintenanceRequest(query: RawMaintenanceQuery, timeoutMs: number): Uint8Array {
  const timeoutField = { timeoutMs: Math.ceil(timeoutMs) };
  switch (query.kind) {
    case "hash-kv":
      return wire.MaintenanceRequest.encode({ hashKv: query.bytes, ...timeoutField }).finish();
    case "hash":
      return wire.MaintenanceRequest.encode({ hash: query.bytes, ...timeoutField }).finish();
    case "usage":
      return wire.MaintenanceRequest.encode({ usage: query.bytes, ...timeoutField }).finish();
    case "queues":
      return wire.MaintenanceRequest.encode({ queues: true, ...timeoutField }).finish();
    case "hash-state":
      return wire.MaintenanceRequest.encode({ hashState: query.revision, ...timeoutField }).finish();
    case "compacted":
      return wire.MaintenanceRequest.encode({ compacted: query.revision, ...timeoutField }).finish();
  }
}

/** @throws {DecodeError} */
export function decodeMaintenanceRequest(bytes: Uint8Array): MaintenanceRequest {
  const message = decodeMessage("MaintenanceRequest", wire.MaintenanceRequest, bytes);
  return { query: queryFromWire(message), timeoutMs: message.timeoutMs };
}

/**
 * Encodes a request for the member's timeline of events.
 *
 * @param json The query, as JSON.
 */
export function encodeTimelineRequest(json: string): Uint8Array {
  return wire.MaintenanceRequest.encode({ timeline: json }).finish();
}

/**
 * Returns the JSON query of a timeline request, or `undefined` if `bytes` is another kind of maintenance
 * request.
 *
 * @throws {DecodeError}
 */
export function decodeTimelineRequest(bytes: Uint8Array): string | undefined {
  return decodeMessage("MaintenanceRequest", wire.MaintenanceRequest, bytes).timeline ?? undefined;
}

/**
 * Decodes a UsageRequest. The fields are copies, because computing the response takes many turns of the event
 * loop.
 *
 * @throws {DecodeError}
 */
export function decodeUsageRequest(bytes: Uint8Array): { prefix: Uint8Array; from: Uint8Array } {
  const { prefix, from } = decodeMessage("UsageRequest", quorate.api.v1.UsageRequest, bytes);
  return { prefix: new Uint8Array(prefix), from: new Uint8Array(from) };
}

function queryFromWire(message: quorate.internal.v1.MaintenanceRequest.$Properties): MaintenanceQuery {
  if (message.hashKv) return { kind: "hash-kv", revision: decodeHashKvRequest(message.hashKv) };
  if (message.hash) return { kind: "hash" };
  if (message.usage) return { kind: "usage", ...decodeUsageRequest(message.usage) };
  if (message.queues === true) return { kind: "queues" };
  if (message.hashState != null) {
    return { kind: "hash-state", revision: saturatingNumber(message.hashState) as Revision };
  }
  if (message.compacted != null) {
    return { kind: "compacted", revision: saturatingNumber(message.compacted) as Revision };
  }
  throw new DecodeError("MaintenanceRequest", "its kind is not known");
}

/**
 * Decodes a member's response to a "hash-kv" or "hash-state" request. Returns `undefined` if the member
 * refused the request or failed to compute the hash.
 *
 * @throws {DecodeError}
 */
export function decodeHashResponse(
  bytes: Uint8Array,
): { hash: number; revision: number; compactRevision: number } | undefined {
  const response = decodeNodeResponse(bytes);
  const result = response.kind === "results" ? response.results[0] : undefined;
  if (result?.ok !== true) return undefined;
  const { hash, hashRevision, compactRevision } = decodeMessage(
    "HashKVResponse",
    etcdserverpb.HashKVResponse,
    result.bytes,
  );
  return {
    hash,
    revision: saturatingNumber(hashRevision),
    compactRevision: saturatingNumber(compactRevision),
  };
}

/**
 * Decodes an EventsRequest, which asks for the cluster's timeline (event log). Returns the start time of the
 * requested period.
 *
 * @throws {DecodeError}
 */
export function decodeEventsRequest(bytes: Uint8Array): number {
  return saturatingNumber(decodeMessage("EventsRequest", quorate.api.v1.EventsRequest, bytes).since);
}

/**
 * Decodes a RevisionTimesRequest, and returns the revisions whose write times are requested.
 *
 * @throws {DecodeError}
 */
export function decodeRevisionTimesRequest(bytes: Uint8Array): number[] {
  const { revisions } = decodeMessage("RevisionTimesRequest", quorate.api.v1.RevisionTimesRequest, bytes);
  return revisions.map((revision) => saturatingNumber(revision));
}

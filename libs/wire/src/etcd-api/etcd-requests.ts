import { EMPTY_BYTES } from "@quorate/base";
import {
  NO_LEASE,
  type Compare,
  type CompareTarget,
  type DeleteRangeRequest,
  type LeaseId,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type Revision,
  type SortOrder,
  type SortTarget,
  type TxnRequest,
} from "@quorate/mvcc";
import {
  DecodeError,
  decodeMessage,
  etcdserverpb,
  saturatingNumber,
  signedId,
  wireId,
  type WireInt64,
} from "@quorate/protocol";
import type { LeaseGrantRequest, LeaseRevokeRequest } from "@quorate/state-machine";

// Decoders for etcd's KV requests. Byte fields of the results are views into the decoded bytes.

/** @throws {DecodeError} */
export function decodeRangeRequest(bytes: Uint8Array): RangeRequest {
  return rangeRequestFromWire(decodeMessage("RangeRequest", etcdserverpb.RangeRequest, bytes));
}

/** @throws {DecodeError} */
export function decodePutRequest(bytes: Uint8Array): PutRequest {
  return putRequestFromWire(decodeMessage("PutRequest", etcdserverpb.PutRequest, bytes));
}

/** @throws {DecodeError} */
export function decodeDeleteRangeRequest(bytes: Uint8Array): DeleteRangeRequest {
  return deleteRangeRequestFromWire(
    decodeMessage("DeleteRangeRequest", etcdserverpb.DeleteRangeRequest, bytes),
  );
}

/** @throws {DecodeError} Also for a comparison of an unknown kind. */
export function decodeTxnRequest(bytes: Uint8Array): TxnRequest {
  return txnRequestFromWire(decodeMessage("TxnRequest", etcdserverpb.TxnRequest, bytes));
}

/** A compaction request of a client. */
export interface CompactRequest {
  readonly revision: Revision;
  /** If true, the response is sent only after the compacted data has been physically deleted. */
  readonly physical: boolean;
}

/** @throws {DecodeError} */
export function decodeCompactRequest(bytes: Uint8Array): CompactRequest {
  const message = decodeMessage("CompactionRequest", etcdserverpb.CompactionRequest, bytes);
  return { revision: revisionFromWire(message.revision), physical: message.physical ?? false };
}

/**
 * Decodes a HashKVRequest.
 *
 * @returns The revision up to which to hash. 0 means the current revision.
 * @throws {DecodeError}
 */
export function decodeHashKvRequest(bytes: Uint8Array): Revision {
  return revisionFromWire(decodeMessage("HashKVRequest", etcdserverpb.HashKVRequest, bytes).revision);
}

/** @throws {DecodeError} */
export function decodeLeaseGrantRequest(bytes: Uint8Array): LeaseGrantRequest {
  const message = decodeMessage("LeaseGrantRequest", etcdserverpb.LeaseGrantRequest, bytes);
  return { id: leaseIdFromWire(message.ID), ttlSeconds: saturatingNumber(message.TTL ?? 0) };
}

export function encodeLeaseGrantRequest({ id, ttlSeconds }: LeaseGrantRequest): Uint8Array {
  return etcdserverpb.LeaseGrantRequest.encode({ ID: wireId(id), TTL: ttlSeconds }).finish();
}

/** @throws {DecodeError} */
export function decodeLeaseRevokeRequest(bytes: Uint8Array): LeaseRevokeRequest {
  return {
    id: leaseIdFromWire(decodeMessage("LeaseRevokeRequest", etcdserverpb.LeaseRevokeRequest, bytes).ID),
  };
}

/** @throws {DecodeError} */
export function decodeLeaseKeepAliveRequest(bytes: Uint8Array): LeaseId {
  return leaseIdFromWire(
    decodeMessage("LeaseKeepAliveRequest", etcdserverpb.LeaseKeepAliveRequest, bytes).ID,
  );
}

/** @throws {DecodeError} */
export function decodeLeaseTimeToLiveRequest(bytes: Uint8Array): {
  readonly id: LeaseId;
  /** True if the response must include the attached keys. */
  readonly keys: boolean;
} {
  const message = decodeMessage("LeaseTimeToLiveRequest", etcdserverpb.LeaseTimeToLiveRequest, bytes);
  return { id: leaseIdFromWire(message.ID), keys: message.keys ?? false };
}

function rangeRequestFromWire(message: etcdserverpb.RangeRequest.$Properties): RangeRequest {
  return {
    key: message.key ?? EMPTY_BYTES,
    rangeEnd: message.rangeEnd ?? undefined,
    limit: saturatingNumber(message.limit ?? 0),
    revision: revisionFromWire(message.revision),
    sortOrder: SORT_ORDERS[message.sortOrder ?? 0] ?? "unknown",
    sortTarget: SORT_TARGETS[message.sortTarget ?? 0] ?? "unknown",
    serializable: message.serializable ?? false,
    keysOnly: message.keysOnly ?? false,
    countOnly: message.countOnly ?? false,
    minModRevision: revisionFromWire(message.minModRevision),
    maxModRevision: revisionFromWire(message.maxModRevision),
    minCreateRevision: revisionFromWire(message.minCreateRevision),
    maxCreateRevision: revisionFromWire(message.maxCreateRevision),
  };
}

function putRequestFromWire(message: etcdserverpb.PutRequest.$Properties): PutRequest {
  return {
    key: message.key ?? EMPTY_BYTES,
    value: message.value ?? EMPTY_BYTES,
    lease: leaseIdFromWire(message.lease),
    prevKv: message.prevKv ?? false,
    ignoreValue: message.ignoreValue ?? false,
    ignoreLease: message.ignoreLease ?? false,
  };
}

function deleteRangeRequestFromWire(
  message: etcdserverpb.DeleteRangeRequest.$Properties,
): DeleteRangeRequest {
  return {
    key: message.key ?? EMPTY_BYTES,
    rangeEnd: message.rangeEnd ?? undefined,
    prevKv: message.prevKv ?? false,
  };
}

function txnRequestFromWire(message: etcdserverpb.TxnRequest.$Properties): TxnRequest {
  return {
    compare: (message.compare ?? []).map(compareFromWire),
    success: (message.success ?? []).map(requestOpFromWire),
    failure: (message.failure ?? []).map(requestOpFromWire),
  };
}

function requestOpFromWire(message: etcdserverpb.RequestOp.$Properties): RequestOp {
  if (message.requestRange) return { kind: "range", request: rangeRequestFromWire(message.requestRange) };
  if (message.requestPut) return { kind: "put", request: putRequestFromWire(message.requestPut) };
  if (message.requestDeleteRange) {
    return { kind: "delete-range", request: deleteRangeRequestFromWire(message.requestDeleteRange) };
  }
  if (message.requestTxn) return { kind: "txn", request: txnRequestFromWire(message.requestTxn) };
  return { kind: "none" };
}

function compareFromWire(message: etcdserverpb.Compare.$Properties): Compare {
  const comparisonOperator = COMPARISON_OPERATORS[message.result ?? 0];
  // etcd accepts an unknown comparison operator, and treats the condition as true. No client sends an unknown
  // operator, so it is rejected here.
  if (comparisonOperator === undefined)
    throw new DecodeError("Compare", `result ${message.result} is not known`);
  return {
    key: message.key ?? EMPTY_BYTES,
    rangeEnd: message.rangeEnd ?? undefined,
    result: comparisonOperator,
    target: compareTargetFromWire(message),
  };
}

/**
 * Converts the target of a comparison. If the request's operand doesn't match the target (say, a value for
 * the target VERSION), the operand is taken as 0 or empty.
 */
function compareTargetFromWire(message: etcdserverpb.Compare.$Properties): CompareTarget {
  const { CompareTarget: Target } = etcdserverpb.Compare;
  switch (message.target ?? Target.VERSION) {
    case Target.VERSION:
      return { kind: "version", operand: saturatingNumber(message.version ?? 0) };
    case Target.CREATE:
      return { kind: "create", operand: saturatingNumber(message.createRevision ?? 0) };
    case Target.MOD:
      return { kind: "mod", operand: saturatingNumber(message.modRevision ?? 0) };
    case Target.VALUE:
      return { kind: "value", operand: message.value ?? EMPTY_BYTES };
    case Target.LEASE:
      return { kind: "lease", operand: leaseIdFromWire(message.lease) };
    default:
      throw new DecodeError("Compare", `target ${message.target} is not known`);
  }
}

const SORT_ORDERS: readonly SortOrder[] = ["none", "ascend", "descend"];
const SORT_TARGETS: readonly SortTarget[] = ["key", "version", "create", "mod", "value"];
const COMPARISON_OPERATORS: readonly Compare["result"][] = ["equal", "greater", "less", "not-equal"];

function revisionFromWire(value: WireInt64 | null | undefined): Revision {
  return saturatingNumber(value ?? 0) as Revision;
}

function leaseIdFromWire(value: WireInt64 | null | undefined): LeaseId {
  return value == null ? NO_LEASE : (signedId(value) as LeaseId);
}

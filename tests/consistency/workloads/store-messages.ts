import { binaryString, binaryStringToBytes } from "@quorate/base";
import type { Event } from "@quorate/mvcc";
import {
  etcdserverpb,
  saturatingNumber,
  signedId,
  wireId,
  type mvccpb,
  type WireInt64,
} from "@quorate/protocol";

import type {
  Change,
  Comparison,
  KeySpan,
  StepResult,
  StoreRequest,
  StoreResult,
  TxnStep,
  Version,
} from "../checkers/history";
import type { SeenEvent } from "../checkers/watches";

/** The request type of the etcd API. */
export type StoreMethod = "range" | "put" | "delete-range" | "txn" | "lease-grant" | "lease-revoke";

const pb = etcdserverpb;

/** Encodes a request of a history as a message of the etcd API. */
export function encodeStoreRequest(request: StoreRequest): {
  readonly method: StoreMethod;
  readonly bytes: Uint8Array;
} {
  switch (request.kind) {
    case "range":
      return { method: "range", bytes: pb.RangeRequest.encode(rangeMessage(request)).finish() };
    case "put":
      return { method: "put", bytes: pb.PutRequest.encode(putMessage(request)).finish() };
    case "delete":
      return { method: "delete-range", bytes: pb.DeleteRangeRequest.encode(spanMessage(request)).finish() };
    case "txn": {
      const message = {
        compare: request.compare.map(compareMessage),
        success: request.success.map(stepMessage),
        failure: request.failure.map(stepMessage),
      };
      return { method: "txn", bytes: pb.TxnRequest.encode(message).finish() };
    }
    case "grant": {
      const message = { ID: wireId(leaseId(request.lease)), TTL: request.ttlMs / 1000 };
      return { method: "lease-grant", bytes: pb.LeaseGrantRequest.encode(message).finish() };
    }
    case "revoke": {
      const message = { ID: wireId(leaseId(request.lease)) };
      return { method: "lease-revoke", bytes: pb.LeaseRevokeRequest.encode(message).finish() };
    }
  }
}

/** Decodes the response to `request` into the result of a history. */
export function decodeStoreResponse(
  request: StoreRequest,
  bytes: Uint8Array,
): { readonly kind: "ok"; readonly revision: number; readonly result: StoreResult } {
  const ok = (header: { readonly revision?: WireInt64 | null } | null | undefined, result: StoreResult) =>
    ({ kind: "ok", revision: toNumber(header?.revision), result }) as const;
  switch (request.kind) {
    case "range": {
      const { header, kvs } = pb.RangeResponse.decode(bytes);
      return ok(header, { kind: "range", kvs: kvs.map(toVersion) });
    }
    case "put":
      return ok(pb.PutResponse.decode(bytes).header, { kind: "put" });
    case "delete": {
      const { header, deleted } = pb.DeleteRangeResponse.decode(bytes);
      return ok(header, { kind: "delete", deleted: toNumber(deleted) });
    }
    case "txn": {
      const { header, succeeded, responses } = pb.TxnResponse.decode(bytes);
      return ok(header, { kind: "txn", succeeded, results: responses.map(stepResultOf) });
    }
    case "grant":
      return ok(pb.LeaseGrantResponse.decode(bytes).header, { kind: "lease" });
    case "revoke":
      return ok(pb.LeaseRevokeResponse.decode(bytes).header, { kind: "lease" });
  }
}

export function toVersion(kv: mvccpb.KeyValue.$Properties): Version {
  return {
    key: toBinaryString(kv.key),
    value: toBinaryString(kv.value),
    createRevision: toNumber(kv.createRevision),
    modRevision: toNumber(kv.modRevision),
    version: toNumber(kv.version),
    ...leaseField(signedId(kv.lease ?? 0)),
  };
}

/** Converts events of a store into changes of a history. */
export function toChanges(events: readonly Event[]): Change[] {
  return events.map(({ kind, main, kv }) => ({
    revision: main,
    key: binaryString(kv.key),
    ...(kind === "put" ? { value: binaryString(kv.value), ...leaseField(kv.lease) } : {}),
  }));
}

/** Converts a watch event into a change. */
export function toChange({ type, kv }: mvccpb.Event.$Properties): Change {
  const { key, value, lease, modRevision } = toVersion(kv ?? {});
  const isDelete = type === DELETE;
  return {
    revision: modRevision,
    key,
    ...(isDelete ? {} : { value, ...(lease === undefined ? {} : { lease }) }),
  };
}

/** Converts a watch event, received in the response with this number. */
export function toSeenEvent(event: mvccpb.Event.$Properties, response: number): SeenEvent {
  const { createRevision, version } = toVersion(event.kv ?? {});
  return {
    ...toChange(event),
    createRevision,
    version,
    ...(event.prevKv == null ? {} : { previous: toVersion(event.prevKv) }),
    response,
  };
}

/** `mvccpb.Event.EventType.DELETE`. */
const DELETE = 1;

function rangeMessage(
  request: KeySpan & { readonly serializable?: true },
): etcdserverpb.RangeRequest.$Properties {
  return { ...spanMessage(request), serializable: request.serializable ?? false };
}

function putMessage({
  key,
  value,
  lease,
}: TxnStep & { readonly kind: "put" }): etcdserverpb.PutRequest.$Properties {
  return {
    key: binaryStringToBytes(key),
    value: binaryStringToBytes(value),
    ...(lease === undefined ? {} : { lease: wireId(leaseId(lease)) }),
  };
}

function spanMessage({ key, rangeEnd }: KeySpan): { key: Uint8Array; rangeEnd?: Uint8Array } {
  return {
    key: binaryStringToBytes(key),
    ...(rangeEnd === undefined ? {} : { rangeEnd: binaryStringToBytes(rangeEnd) }),
  };
}

function stepMessage(step: TxnStep): etcdserverpb.RequestOp.$Properties {
  switch (step.kind) {
    case "range":
      return { requestRange: spanMessage(step) };
    case "put":
      return { requestPut: putMessage(step) };
    case "delete":
      return { requestDeleteRange: spanMessage(step) };
  }
}

function compareMessage({ key, target, equals }: Comparison): etcdserverpb.Compare.$Properties {
  const { CompareTarget } = pb.Compare;
  const keyField = { key: binaryStringToBytes(key) };
  switch (target) {
    case "value":
      return { ...keyField, target: CompareTarget.VALUE, value: binaryStringToBytes(equals) };
    case "mod":
      return { ...keyField, target: CompareTarget.MOD, modRevision: equals };
    case "create":
      return { ...keyField, target: CompareTarget.CREATE, createRevision: equals };
    case "version":
      return { ...keyField, target: CompareTarget.VERSION, version: equals };
  }
}

function stepResultOf(response: etcdserverpb.ResponseOp): StepResult {
  if (response.responseRange)
    return { kind: "range", kvs: (response.responseRange.kvs ?? []).map(toVersion) };
  if (response.responseDeleteRange)
    return { kind: "delete", deleted: toNumber(response.responseDeleteRange.deleted) };
  return { kind: "put" };
}

function leaseId(lease: string): bigint {
  return BigInt(`0x${lease}`);
}

function leaseField(lease: bigint): { readonly lease?: string } {
  return lease === 0n ? {} : { lease: lease.toString(16) };
}

function toBinaryString(bytes: Uint8Array | null | undefined): string {
  return binaryString(bytes ?? new Uint8Array(0));
}

function toNumber(value: WireInt64 | null | undefined): number {
  return saturatingNumber(value ?? 0);
}

import { EMPTY_BYTES, copyBytes, hexId } from "@quorate/base";
import {
  alarmsFromWire,
  decodeMessage,
  etcdserverpb,
  saturatingNumber,
  signedId,
  unsignedId,
  type mvccpb,
  type WireInt64,
} from "@quorate/protocol";
import { KeyValue } from "./key-value";
import { withJson } from "../json";

/**
 * The header of a response. `memberId` is the id under which the gateway answers: that of its own member, or
 * else of the leader. Another member may have served the request. A transaction's nested results have headers
 * too, in which all fields but the revision are 0.
 */
export interface ResponseHeader {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: number;
  readonly term: number;
}

export interface PutResult {
  readonly header: ResponseHeader;
  /** The revision of this put. */
  readonly revision: number;
  /** The replaced version, if requested and if the key existed. */
  readonly previous: KeyValue | undefined;
}

export interface RangeResult {
  readonly header: ResponseHeader;
  /**
   * The revision whose state was read: the option `revision`, or else the store's revision. To miss no
   * change, watch from the following revision. `header.revision` is always the store's.
   */
  readonly revision: number;
  readonly keyValues: readonly KeyValue[];
  /**
   * The number of keys in the range. As in etcd, it includes keys beyond the limit, and keys outside bounds
   * such as `minModRevision`.
   */
  readonly count: number;
  /** True if there are more keys than the limit. */
  readonly more: boolean;
}

export interface DeleteResult {
  readonly header: ResponseHeader;
  readonly revision: number;
  /** The number of deleted keys. */
  readonly deleted: number;
  /** The deleted versions in the order of their keys, if requested. */
  readonly previous: readonly KeyValue[];
}

export type OperationResult =
  | ({ readonly kind: "put" } & PutResult)
  | ({ readonly kind: "range" } & RangeResult)
  | ({ readonly kind: "delete" } & DeleteResult)
  | ({ readonly kind: "txn" } & TransactionResult);

export interface TransactionResult {
  readonly header: ResponseHeader;
  readonly revision: number;
  /** True if all conditions were met, so that the "then" operations ran. */
  readonly succeeded: boolean;
  /** The results of the operations that ran, in order. */
  readonly results: readonly OperationResult[];
}

export interface MemberStatus {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** 0 if the member knows no leader. */
  readonly leaderId: bigint;
  readonly revision: number;
  readonly term: number;
  readonly raftIndex: number;
  readonly appliedIndex: number;
  /** The size of the database on disk. */
  readonly sizeBytes: number;
  /** The bytes that count for the quota. */
  readonly usedBytes?: number;
  /** The space quota. 0 means no limit. */
  readonly quotaBytes?: number;
  readonly version: string;
  /** The version and commit of the member, such as "0.5.0+1a2b3c4d". `undefined` if the server is etcd. */
  readonly build?: string;
  /** The version of etcd's API, followed by "+quorate." and the cluster's version. */
  readonly storageVersion: string;
  readonly isLearner: boolean;
  readonly errors: readonly string[];
  /**
   * The ids, in hex, of the members that this member reaches directly, without a broker. `undefined` if there
   * are none.
   */
  readonly directPeers?: readonly string[];
  /**
   * The state of the witness as this voter knows it, such as "open" or "claimed". The witness is an external
   * object that breaks a tie between two halves of the voters. `undefined` if the cluster has no witness.
   */
  readonly witness?: string;
}

/** An active alarm. */
export interface Alarm {
  /**
   * NOSPACE: the quota is used up, so writes that need space are rejected. CORRUPT: the data of a member is
   * corrupt. If the corrupt member is unknown, or the intact members are no majority, all changes are
   * rejected.
   */
  readonly type: "NOSPACE" | "CORRUPT";
  /** The member with the problem, or 0 if it is unknown. */
  readonly memberId: bigint;
}

export interface Member {
  readonly id: bigint;
  /** Empty until the member has started for the first time. */
  readonly name: string;
  readonly isLearner: boolean;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

export interface LeaseGrant {
  readonly id: bigint;
  /** The granted TTL, which may be longer than the requested one. */
  readonly ttlSeconds: number;
}

export interface LeaseRenewal {
  readonly id: bigint;
  /** The TTL from now on. 0 if the lease doesn't exist any more. */
  readonly ttlSeconds: number;
}

export interface LeaseTimeToLive {
  readonly id: bigint;
  /** The time until the lease expires, in whole seconds. */
  readonly remainingSeconds: number;
  readonly grantedSeconds: number;
  /** The attached keys, if requested. */
  readonly keys: readonly Uint8Array[];
}

// The functions below convert protobuf responses into the client's results. They copy the bytes that they
// keep, because decoded messages are views into the transport's buffers.
export function putResult(response: etcdserverpb.PutResponse.$Properties): PutResult {
  return {
    ...headerFields(response),
    previous: response.prevKv ? toKeyValue(response.prevKv) : undefined,
  };
}

export function rangeResult(
  response: etcdserverpb.RangeResponse.$Properties,
  request?: etcdserverpb.RangeRequest.$Properties | null,
): RangeResult {
  const header = responseHeader(response);
  const requestedRevision = toNumber(request?.revision);
  return {
    revision: requestedRevision > 0 ? requestedRevision : header.revision,
    header,
    keyValues: (response.kvs ?? []).map(toKeyValue),
    count: toNumber(response.count),
    more: response.more ?? false,
  };
}

export function deleteResult(response: etcdserverpb.DeleteRangeResponse.$Properties): DeleteResult {
  return {
    ...headerFields(response),
    deleted: toNumber(response.deleted),
    previous: (response.prevKvs ?? []).map(toKeyValue),
  };
}

export function transactionResult(
  response: etcdserverpb.TxnResponse.$Properties,
  request?: etcdserverpb.TxnRequest.$Properties | null,
): TransactionResult {
  const succeeded = response.succeeded ?? false;
  const operations = succeeded ? request?.success : request?.failure;
  return {
    ...headerFields(response),
    succeeded,
    results: (response.responses ?? []).map((each, index) => operationResult(each, operations?.[index])),
  };
}

export function memberStatus(response: etcdserverpb.StatusResponse.$Properties): MemberStatus {
  const directPeers = response.directPeers ?? [];
  return withJson({
    memberId: unsignedId(response.header?.memberId ?? 0),
    clusterId: unsignedId(response.header?.clusterId ?? 0),
    leaderId: unsignedId(response.leader ?? 0),
    revision: revisionOf(response),
    term: toNumber(response.raftTerm),
    raftIndex: toNumber(response.raftIndex),
    appliedIndex: toNumber(response.raftAppliedIndex),
    sizeBytes: Math.max(toNumber(response.dbSize), toNumber(response.dbSizeOnDisk)),
    usedBytes: toNumber(response.dbSizeInUse),
    quotaBytes: toNumber(response.dbSizeQuota),
    version: response.version ?? "",
    storageVersion: response.storageVersion ?? "",
    isLearner: response.isLearner ?? false,
    errors: [...(response.errors ?? [])],
    ...(response.quorateVersion && { build: response.quorateVersion }),
    ...(response.witness && { witness: response.witness }),
    ...(directPeers.length > 0 && { directPeers: directPeers.map((id) => hexId(unsignedId(id))) }),
  });
}

export function memberList(response: etcdserverpb.MemberListResponse.$Properties): Member[] {
  return (response.members ?? []).map((member) =>
    withJson({
      id: unsignedId(member.ID ?? 0),
      name: member.name ?? "",
      isLearner: member.isLearner ?? false,
      peerUrls: [...(member.peerURLs ?? [])],
      clientUrls: [...(member.clientURLs ?? [])],
    }),
  );
}

export function alarmList(response: etcdserverpb.AlarmResponse.$Properties): Alarm[] {
  return alarmsFromWire(response.alarms ?? []).map(({ type, memberId }) =>
    withJson({
      type: type === "no-space" ? "NOSPACE" : "CORRUPT",
      memberId,
    }),
  );
}

export function leaseTtl(
  response: etcdserverpb.LeaseGrantResponse.$Properties | etcdserverpb.LeaseKeepAliveResponse.$Properties,
): LeaseGrant {
  return withJson({ id: signedId(response.ID ?? 0), ttlSeconds: toNumber(response.TTL) });
}

/** Converts a response to a `LeaseTimeToLive`. Returns `undefined` if the lease doesn't exist. */
export function leaseTimeToLive(
  response: etcdserverpb.LeaseTimeToLiveResponse.$Properties,
): LeaseTimeToLive | undefined {
  const grantedSeconds = toNumber(response.grantedTTL);
  if (grantedSeconds === 0) return undefined;
  return withJson({
    id: signedId(response.ID ?? 0),
    remainingSeconds: toNumber(response.TTL),
    grantedSeconds,
    keys: (response.keys ?? []).map((key) => copyBytes(key)),
  });
}

export function leaseIds(response: etcdserverpb.LeaseLeasesResponse.$Properties): bigint[] {
  return withJson((response.leases ?? []).map(({ ID }) => signedId(ID ?? 0)));
}

function operationResult(
  response: etcdserverpb.ResponseOp.$Properties,
  request: etcdserverpb.RequestOp.$Properties | undefined,
): OperationResult {
  if (response.responsePut) return { kind: "put", ...putResult(response.responsePut) };
  if (response.responseDeleteRange) return { kind: "delete", ...deleteResult(response.responseDeleteRange) };
  if (response.responseTxn)
    return { kind: "txn", ...transactionResult(response.responseTxn, request?.requestTxn) };
  return { kind: "range", ...rangeResult(response.responseRange ?? {}, request?.requestRange) };
}

/** Decodes a key-value and copies its bytes. */
export function toKeyValue(kv: mvccpb.KeyValue.$Properties): KeyValue {
  return new KeyValue({
    key: copyBytes(kv.key ?? EMPTY_BYTES),
    value: copyBytes(kv.value ?? EMPTY_BYTES),
    createRevision: toNumber(kv.createRevision),
    modRevision: toNumber(kv.modRevision),
    version: toNumber(kv.version),
    lease: signedId(kv.lease ?? 0),
  });
}

interface MessageWithHeader {
  readonly header?: etcdserverpb.ResponseHeader.$Properties | null;
}

function headerFields(response: MessageWithHeader): {
  readonly revision: number;
  readonly header: ResponseHeader;
} {
  const header = responseHeader(response);
  return { revision: header.revision, header };
}

/**
 * Decodes only the header of a response. Every response message has the header in the same protobuf field.
 */
export function decodeHeader(response: Uint8Array): ResponseHeader {
  return responseHeader(decodeMessage("header", etcdserverpb.LeaseRevokeResponse, response));
}

export function responseHeader({ header }: MessageWithHeader): ResponseHeader {
  return withJson({
    clusterId: unsignedId(header?.clusterId ?? 0),
    memberId: unsignedId(header?.memberId ?? 0),
    revision: toNumber(header?.revision),
    term: toNumber(header?.raftTerm),
  });
}

function revisionOf(response: MessageWithHeader): number {
  return toNumber(response.header?.revision);
}

function toNumber(value: WireInt64 | null | undefined): number {
  return saturatingNumber(value ?? 0);
}

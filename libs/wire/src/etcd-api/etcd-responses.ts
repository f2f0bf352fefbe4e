import { assertNever } from "@quorate/base";
import {
  NO_LEASE,
  type DeleteRangeResponse,
  type KeyValue,
  type LeaseId,
  type PutResponse,
  type RangeResponse,
  type ResponseOp,
  type Revision,
  type TxnResponse,
} from "@quorate/mvcc";
import type {
  AlarmsResponse,
  AuthResponse,
  QuotaPage,
  QuotaResponse,
  LeaseGrantResponse,
  LeasesResponse,
} from "@quorate/state-machine";
import { Writer } from "protobufjs/minimal";
import {
  BYTES,
  etcdserverpb,
  fieldSize,
  numberSize,
  PartWriter,
  quorate,
  tag,
  VARINT,
  wireAlarm,
  wireId,
} from "@quorate/protocol";

/**
 * The ids of the cluster and of the responding member. These fields are the same in every response header.
 */
export interface ResponseOrigin {
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

/** The time to live of one lease, without its keys. */
export interface LeaseTimeToLiveResponse {
  readonly revision: Revision;
  readonly id: LeaseId;
  /** The remaining TTL in whole seconds, or -1 if the lease doesn't exist. */
  readonly remainingSeconds: number;
  /** The TTL with which the lease was granted, or 0 if the lease doesn't exist. */
  readonly grantedSeconds: number;
}

/** A hash of the key-values up to a revision. */
export interface HashKvResponse {
  readonly revision: Revision;
  readonly hash: number;
  readonly compactRevision: Revision;
  /** The last revision that the hash covers. */
  readonly upTo: Revision;
}

/**
 * The maximum number of cached encoders. One encoder is cached for each member id that is put into response
 * headers. No cluster has this many members.
 */
const CACHED_ENCODERS_MAX = 64;

/**
 * Encodes the state machine's responses as etcdserverpb messages for clients.
 *
 * The encoder writes protobuf fields directly instead of building message objects first, because a node does
 * this for every key that it returns. Each method returns newly allocated bytes. `raftTerm` is the member's
 * current term.
 */
export class ResponseEncoder {
  /** The encoded `cluster_id` and `member_id`, which are equal in all headers. */
  readonly #encodedOrigin: Uint8Array;
  readonly #encodersByMember = new Map<bigint, ResponseEncoder>();

  constructor(private readonly origin: ResponseOrigin) {
    this.#encodedOrigin = new Writer()
      .uint32(tag(1, VARINT))
      .uint64(wireId(origin.clusterId))
      .uint32(tag(2, VARINT))
      .uint64(wireId(origin.memberId))
      .finish();
  }

  /**
   * Returns an encoder that puts `memberId` into the response headers. Returns this encoder if `memberId` is
   * `undefined`.
   */
  forMember(memberId: bigint | undefined): ResponseEncoder {
    if (memberId === undefined || memberId === this.origin.memberId) return this;
    const cached = this.#encodersByMember.get(memberId);
    if (cached !== undefined) return cached;
    if (this.#encodersByMember.size >= CACHED_ENCODERS_MAX) this.#encodersByMember.clear();
    const encoder = new ResponseEncoder({ ...this.origin, memberId });
    this.#encodersByMember.set(memberId, encoder);
    return encoder;
  }

  range(response: RangeResponse, raftTerm: number): Uint8Array {
    const writer = this.#beginWithHeader(response.revision, raftTerm);
    writeRange(writer, response);
    return writer.finish(true);
  }

  put(response: PutResponse, raftTerm: number): Uint8Array {
    if (response.prevKv === undefined) return this.compact(response, raftTerm);
    const writer = this.#beginWithHeader(response.revision, raftTerm);
    writePut(writer, response);
    return writer.finish(true);
  }

  deleteRange(response: DeleteRangeResponse, raftTerm: number): Uint8Array {
    const writer = this.#beginWithHeader(response.revision, raftTerm);
    writeDeleteRange(writer, response);
    return writer.finish(true);
  }

  txn(response: TxnResponse, raftTerm: number): Uint8Array {
    const writer = this.#beginWithHeader(response.revision, raftTerm);
    writeTxn(writer, response);
    return writer.finish(true);
  }
  /**
   * Encodes a CompactionResponse. The same bytes are valid for every other response that consists only of a
   * header.
   */
  compact(response: { readonly revision: Revision }, raftTerm: number): Uint8Array {
    const headerSize = this.#encodedOrigin.length + numberSize(response.revision) + numberSize(raftTerm);
    const writer = new PartWriter(fieldSize(headerSize), Buffer.allocUnsafe);
    writer.begin(1, headerSize);
    writer.raw(this.#encodedOrigin);
    writer.number(3, response.revision);
    writer.number(4, raftTerm);
    return writer.takeOnlyPart();
  }

  hash(response: { readonly revision: Revision; readonly hash: number }, raftTerm: number): Uint8Array {
    return etcdserverpb.HashResponse.encode(
      response,
      this.#beginWithHeader(response.revision, raftTerm),
    ).finish(true);
  }

  hashKv(response: HashKvResponse, raftTerm: number): Uint8Array {
    const writer = this.#beginWithHeader(response.revision, raftTerm);
    return etcdserverpb.HashKVResponse.encode({ ...response, hashRevision: response.upTo }, writer).finish(
      true,
    );
  }

  leaseGrant(response: LeaseGrantResponse, raftTerm: number): Uint8Array {
    return this.#encodeLeaseIdAndTtl(response.revision, response.id, response.ttlSeconds, raftTerm);
  }

  /** Encodes a LeaseKeepAliveResponse. A `ttlSeconds` of 0 means that the lease no longer exists. */
  leaseKeepAlive(response: LeaseGrantResponse, raftTerm: number): Uint8Array {
    return this.#encodeLeaseIdAndTtl(response.revision, response.id, response.ttlSeconds, raftTerm);
  }

  /**
   * Encodes a LeaseTimeToLiveResponse without the lease's keys. The caller may append encoded `keys` fields
   * to the result.
   */
  leaseTimeToLive(response: LeaseTimeToLiveResponse, raftTerm: number): Uint8Array {
    const writer = this.#beginWithHeader(response.revision, raftTerm);
    writeLeaseId(writer, 2, response.id);
    writeNumber(writer, 3, response.remainingSeconds);
    writeNumber(writer, 4, response.grantedSeconds);
    return writer.finish(true);
  }

  leases(response: LeasesResponse, raftTerm: number): Uint8Array {
    const writer = this.#beginWithHeader(response.revision, raftTerm);
    for (const id of response.ids) {
      writer.uint32(tag(2, BYTES)).fork();
      writeLeaseId(writer, 1, id);
      writer.ldelim();
    }
    return writer.finish(true);
  }

  alarms(response: AlarmsResponse, raftTerm: number): Uint8Array {
    const alarms = response.alarms.map(wireAlarm);
    return etcdserverpb.AlarmResponse.encode(
      { alarms },
      this.#beginWithHeader(response.revision, raftTerm),
    ).finish(true);
  }

  /**
   * Encodes an AuthState message, which gives the users and roles to the services that check auth tokens.
   * `encodedAuthState` must already be encoded.
   */
  auth({ revision, quotaDigest }: AuthResponse, encodedAuthState: Uint8Array, raftTerm: number): Uint8Array {
    const writer = this.#beginWithHeader(revision, raftTerm).uint32(tag(2, BYTES)).bytes(encodedAuthState);
    writer.uint32(tag(3, VARINT)).uint64(quotaDigest);
    return writer.finish(true);
  }

  /**
   * Encodes a QuotaSetResponse. If `quota` is missing, the result consists only of a header, and so is also a
   * valid QuotaRemoveResponse.
   */
  quota({ revision, quota }: QuotaResponse, raftTerm: number): Uint8Array {
    const writer = this.#beginWithHeader(revision, raftTerm);
    return quorate.api.v1.QuotaSetResponse.encode({ quota: quota ?? null }, writer).finish(true);
  }

  quotas({ revision, quotas, next }: QuotaPage, raftTerm: number): Uint8Array {
    const writer = this.#beginWithHeader(revision, raftTerm);
    return quorate.api.v1.QuotaListResponse.encode({ quotas: [...quotas], next }, writer).finish(true);
  }

  #encodeLeaseIdAndTtl(revision: Revision, id: LeaseId, ttlSeconds: number, raftTerm: number): Uint8Array {
    const writer = this.#beginWithHeader(revision, raftTerm);
    writeLeaseId(writer, 2, id);
    writeNumber(writer, 3, ttlSeconds);
    return writer.finish(true);
  }

  /** Starts a response with its header, which is always field 1. */
  #beginWithHeader(revision: Revision, raftTerm: number): Writer {
    const writer = Writer.create().uint32(tag(1, BYTES)).fork().raw(this.#encodedOrigin);
    writeNumber(writer, 3, revision);
    writeNumber(writer, 4, raftTerm);
    return writer.ldelim();
  }
}

function writeRange(writer: Writer, response: RangeResponse): void {
  for (const kv of response.kvs) writeKeyValue(writer, 2, kv);
  writeBool(writer, 3, response.more);
  writeNumber(writer, 4, response.count);
}

function writePut(writer: Writer, response: PutResponse): void {
  if (response.prevKv !== undefined) writeKeyValue(writer, 2, response.prevKv);
}

function writeDeleteRange(writer: Writer, response: DeleteRangeResponse): void {
  writeNumber(writer, 2, response.deleted);
  for (const kv of response.prevKvs) writeKeyValue(writer, 3, kv);
}

function writeTxn(writer: Writer, response: TxnResponse): void {
  writeBool(writer, 2, response.succeeded);
  for (const nestedResponse of response.responses) {
    writer.uint32(tag(3, BYTES)).fork();
    writeResponseOp(writer, nestedResponse);
    writer.ldelim();
  }
}

/**
 * Writes the response to one operation of a transaction. Its header contains only the revision at that point
 * of the transaction. The header of a nested transaction is empty.
 */
function writeResponseOp(writer: Writer, op: ResponseOp): void {
  switch (op.kind) {
    case "range":
      beginNestedResponse(writer, 1, op.response.revision);
      writeRange(writer, op.response);
      break;
    case "put":
      beginNestedResponse(writer, 2, op.response.revision);
      writePut(writer, op.response);
      break;
    case "delete-range":
      beginNestedResponse(writer, 3, op.response.revision);
      writeDeleteRange(writer, op.response);
      break;
    case "txn":
      beginNestedResponse(writer, 4, 0);
      writeTxn(writer, op.response);
      break;
    default:
      assertNever(op);
  }
  writer.ldelim();
}

function beginNestedResponse(writer: Writer, field: number, revision: number): void {
  writer.uint32(tag(field, BYTES)).fork();
  writer.uint32(tag(1, BYTES)).fork();
  writeNumber(writer, 3, revision);
  writer.ldelim();
}

/** Writes an mvccpb.KeyValue as field number `field` of the current message. */
function writeKeyValue(writer: Writer, field: number, kv: KeyValue): void {
  writer.uint32(tag(field, BYTES)).fork();
  if (kv.key.length > 0) writer.uint32(tag(1, BYTES)).bytes(kv.key);
  writeNumber(writer, 2, kv.createRevision);
  writeNumber(writer, 3, kv.modRevision);
  writeNumber(writer, 4, kv.version);
  if (kv.value.length > 0) writer.uint32(tag(5, BYTES)).bytes(kv.value);
  writeLeaseId(writer, 6, kv.lease);
  writer.ldelim();
}

function writeLeaseId(writer: Writer, field: number, id: LeaseId): void {
  if (id !== NO_LEASE) writer.uint32(tag(field, VARINT)).int64(wireId(id));
}

const TWO_TO_32 = 0x1_0000_0000;

function writeNumber(writer: Writer, field: number, value: number): void {
  if (value === 0) return; // proto3 omits zero
  writer.uint32(tag(field, VARINT));
  // For values below 2^32, `uint32` gives the same varint as `int64`, without allocating an object.
  if (value > 0 && value < TWO_TO_32) writer.uint32(value);
  else writer.int64(value);
}

function writeBool(writer: Writer, field: number, value: boolean): void {
  if (value) writer.uint32(tag(field, VARINT)).bool(true);
}

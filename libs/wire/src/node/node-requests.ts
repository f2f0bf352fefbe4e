import type { Caller } from "@quorate/auth";
import { EMPTY_BYTES, ParcelKind } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import {
  commandTracesFromWire,
  toSafeCounter,
  DecodeError,
  decodeMessage,
  quorate,
  saturatingNumber,
  unsignedId,
  wireId,
  type CommandTrace,
} from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import type { CommandCost } from "@quorate/state-machine";
import {
  responsePartRequestFromWire,
  responsePartRequestToWire,
  type ResponsePartRequest,
} from "./response-parts";
import { callerFromWire, callerToWire } from "../etcd-api/auth";
import { encodeCommandBatch, type RawCommand, type RawRead } from "../log/commands";
import { decodeLeaseKeepAliveRequest, decodeLeaseTimeToLiveRequest } from "../etcd-api/etcd-requests";
import { failureFromWire, failureToWire, type Failure } from "./failures";
import { stampedCommandsFromWire, type StampedCommands } from "./stamped-commands";
import { optionalMemberId, termFromWire } from "../raft-numbers";

const wire = quorate.internal.v1;
type WireResult = quorate.internal.v1.Result.$Properties;
type WireRefused = quorate.internal.v1.Refused.$Properties;

export interface ProposeRequest {
  /** Only the leader of this term accepts the request. */
  readonly expectedTerm: Term;
  /** An encoded command batch, which becomes the payload of the log entry. */
  readonly batch: Uint8Array;
  /**
   * The gateway's id: a random 64-bit number, chosen at each start. Together with `sequence`, it identifies
   * the proposal.
   */
  readonly gateway: bigint;
  /** The gateway's counter of proposals. The leader uses it to drop duplicates. */
  readonly sequence: number;
  /** The member id to put into the response headers. */
  readonly answerAs?: RespondAs;
  /**
   * True if the gateway has no memory for large responses now. The member then keeps such responses for the
   * gateway to fetch later.
   */
  readonly leavesUnread?: boolean | undefined;
  /** The trace contexts, if some commands are sampled for tracing. */
  readonly traces?: readonly CommandTrace[] | undefined;
  /**
   * The ordering stamps of the commands that come from Quorate's client library. The leader uses the stamps
   * to keep each client's writes in order.
   */
  readonly stamps?: readonly StampedCommands[] | undefined;
}

/**
 * The member id to put into response headers, regardless of which member responds. So the clients of a
 * gateway always see the same member id, as with an etcd endpoint. `undefined` means the id of the responding
 * member.
 */
export type RespondAs = MemberId | undefined;

export interface ReadRequest {
  readonly reads: readonly RawRead[];
  /** If true, the member responds from its current applied state, without confirming it with a quorum. */
  readonly serializable: boolean;
  /**
   * The minimum revision for a serializable read. A member whose applied revision is lower performs a
   * linearizable read instead. Default: 0.
   */
  readonly minRevision?: number;
  readonly answerAs?: RespondAs;
  /**
   * True if the gateway prefers to get a large range as one response, which it fetches in parts, rather than
   * reading the range in several slices.
   */
  readonly takesLarge?: boolean;
  /**
   * Marks reads that may be slow. By default, reads are expected to be short.
   *
   * - "long": the member queues the reads fairly with other work. It doesn't perform a read that needs
   *   several steps, so the gateway must send that read again.
   * - "steps": the request contains one read that is known to need several steps.
   */
  readonly length?: "long" | "steps" | undefined;
  /**
   * True if the gateway wants a whole range as one large response, which it then fetches in parts. The
   * request must contain only one read, of the kind "slice".
   */
  readonly inParts?: boolean;
  /** Asks for a part of an earlier response. The request then contains nothing else. */
  readonly part?: ResponsePartRequest;
}

/** A batch of queries about leases. */
export interface LeaseRequest<Query = RawLeaseQuery> {
  readonly queries: readonly Query[];
  readonly answerAs?: RespondAs;
}

/** An undecoded lease query of a client. */
export interface RawLeaseQuery {
  readonly kind: LeaseQuery["kind"];
  readonly bytes: Uint8Array;
  /** The authenticated user. Set only while authentication is enabled. */
  readonly caller?: Caller | undefined;
}

/** A decoded lease query. */
export type LeaseQuery = (
  | { readonly kind: "keep-alive"; readonly id: LeaseId }
  | { readonly kind: "time-to-live"; readonly id: LeaseId; readonly keys: boolean }
) & {
  /** Set if the gateway has not checked any user's permissions for this query. */
  readonly isUnchecked?: true;
};

/** The response to one command or read: an encoded etcdserverpb response, or the reason why there is none. */
export type Result = { readonly cost?: CommandCost } & (
  | {
      readonly ok: true;
      readonly bytes: Uint8Array;
      /**
       * Set if the response covers only the beginning of a range. The rest of the range starts at this key.
       */
      readonly next?: Uint8Array;
      /**
       * The id of a large response. `bytes` then contains only its header, and the rest must be fetched in
       * parts from the same member.
       */
      readonly large?: bigint;
    }
  | { readonly ok: false; readonly failure: Failure }
);

/**
 * A node's refusal of a request. Nothing of the request has been or will be applied, unless the reason is
 * "restarted".
 */
export interface Refusal {
  readonly reason: RefusalReason;
  /** The leader and its term, as far as the refusing node knows. */
  readonly term: Term;
  readonly leader: MemberId | undefined;
}

export type RefusalReason =
  | "not-leader"
  | "wrong-term"
  | "overloaded"
  /** No quorum has confirmed the read. */
  | "not-confirmed"
  | "stopping"
  | "malformed"
  /** Another leader's log entry has overwritten the request's entry before it was committed. */
  | "superseded"
  /**
   * The outcome is unknown, because the node has restarted during or since the requested term. The broker can
   * deliver a request twice, so the node may have accepted the same request before the restart.
   */
  | "restarted"
  /** Another membership change is in progress, or this leader may not change the membership yet. */
  | "configuration-pending"
  /** The node runs a newer release, and has sent a reason that this release doesn't know. */
  | "unspecified";

/**
 * A raft node's response to a batch: either one result for each command or read, in request order, or a
 * refusal of the whole batch.
 */
export type NodeResponse =
  | { readonly kind: "results"; readonly results: readonly Result[] }
  | { readonly kind: "refused"; readonly refusal: Refusal };

export function encodeProposeRequest(request: ProposeRequest): Uint8Array {
  const { expectedTerm, batch, gateway, sequence } = request;
  return wire.ProposeRequest.encode({
    expectedTerm,
    batch,
    gateway: wireId(gateway),
    sequence,
    answerAs: wireId(request.answerAs ?? 0n),
    leavesUnread: request.leavesUnread === true ? true : null,
    traces: request.traces === undefined ? null : [...request.traces],
    stamps: request.stamps === undefined ? null : [...request.stamps],
  }).finish();
}

/** The field number of ProposeRequest.batch. */
const BATCH_FIELD = 2;

/** A ProposeRequest whose batch is not encoded yet. */
export interface Proposal extends Omit<ProposeRequest, "batch"> {
  readonly commands: readonly RawCommand[];
}

/** The parcel kind for proposals, which lets them be passed within a process without being encoded. */
export const PROPOSALS = new ParcelKind(encodeProposal);

/**
 * Converts a proposal to a ProposeRequest for a raft node in the same process. Only the command batch is
 * encoded, because the log needs it as bytes. The batch's memory never changes afterwards.
 */
export function toProposeRequest({
  expectedTerm,
  gateway,
  sequence,
  answerAs,
  leavesUnread,
  traces,
  stamps,
  commands,
}: Proposal): ProposeRequest {
  return {
    expectedTerm,
    batch: encodeCommandBatch(commands),
    gateway,
    sequence,
    answerAs,
    leavesUnread,
    traces,
    stamps,
  };
}

/** Encodes a ProposeRequest, and copies each command only once. */
function encodeProposal({
  expectedTerm,
  gateway,
  sequence,
  answerAs,
  leavesUnread,
  traces,
  stamps,
  commands,
}: Proposal): Uint8Array {
  const otherFields = encodeProposeRequest({
    expectedTerm,
    batch: EMPTY_BYTES,
    gateway,
    sequence,
    answerAs,
    leavesUnread,
    traces,
    stamps,
  });
  return encodeCommandBatch(commands, { others: otherFields, field: BATCH_FIELD });
}

/**
 * Decodes a ProposeRequest. The returned `batch` is a view into `bytes`.
 *
 * @throws {DecodeError}
 */
export function decodeProposeRequest(bytes: Uint8Array): ProposeRequest {
  const message = decodeMessage("ProposeRequest", wire.ProposeRequest, bytes);
  return {
    expectedTerm: termFromWire(message.expectedTerm),
    batch: message.batch,
    gateway: unsignedId(message.gateway),
    sequence: toSafeCounter(message.sequence, "sequence"),
    answerAs: optionalMemberId(message.answerAs),
    ...(message.leavesUnread && { leavesUnread: true }),
    ...(message.traces.length > 0 && { traces: commandTracesFromWire(message.traces) }),
    ...(message.stamps.length > 0 && { stamps: message.stamps.map(stampedCommandsFromWire) }),
  };
}

export function encodeReadRequest({
  reads,
  serializable,
  minRevision = 0,
  answerAs,
  takesLarge = false,
  length,
  inParts,
  part,
}: ReadRequest): Uint8Array {
  return wire.ReadRequest.encode({
    reads: reads.map(readToWire),
    serializable,
    minRevision: minRevision > 0 ? minRevision : null,
    answerAs: wireId(answerAs ?? 0n),
    takesLarge,
    isLong: length === "long",
    needsSteps: length === "steps",
    inParts: inParts === true ? true : null,
    part: part === undefined ? null : responsePartRequestToWire(part),
  }).finish();
}

/**
 * Encodes the request for one part of a large response. The request is wrapped in a ReadRequest, because
 * broker permissions are granted per subject, and this way it needs no subject of its own.
 */
export function encodeResponsePartRequest(part: ResponsePartRequest): Uint8Array {
  return encodeReadRequest({ reads: [], serializable: false, part });
}

/**
 * Decodes a ReadRequest. The returned reads are views into `bytes`.
 *
 * @throws {DecodeError}
 */
export function decodeReadRequest(bytes: Uint8Array): ReadRequest {
  const message = decodeMessage("ReadRequest", wire.ReadRequest, bytes);
  const { serializable, answerAs, takesLarge } = message;
  const reads = message.reads.map(rawReadFromWire);
  const minRevision = saturatingNumber(message.minRevision);
  const baseRequest = {
    reads,
    serializable,
    ...(minRevision > 0 && { minRevision }),
    answerAs: optionalMemberId(answerAs),
    takesLarge,
  };
  let expectedDuration: ReadRequest["length"];
  if (message.needsSteps) expectedDuration = "steps";
  else if (message.isLong) expectedDuration = "long";
  const request: ReadRequest =
    expectedDuration === undefined ? baseRequest : { ...baseRequest, length: expectedDuration };
  if (message.inParts) return { ...request, inParts: true };
  return message.part ? { ...request, part: responsePartRequestFromWire(message.part) } : request;
}

/**
 * Encodes a raft node's response. ProposeResponse, LeaseResponse and ReadResponse have the same wire format,
 * so one codec serves all three.
 */
export function encodeNodeResponse(response: NodeResponse): Uint8Array {
  return wire.ReadResponse.encode(
    response.kind === "results"
      ? { results: { results: response.results.map(resultToWire) } }
      : { refused: refusalToWire(response.refusal) },
  ).finish();
}

/** Encodes one element of a ReadResponse. */
export function encodeResult(result: Result): Uint8Array {
  return wire.Result.encode(resultToWire(result)).finish();
}

/**
 * Decodes a raft node's response to a proposal, read or lease request. The returned results are views into
 * `bytes`.
 *
 * @throws {DecodeError}
 */
export function decodeNodeResponse(bytes: Uint8Array): NodeResponse {
  const { results, refused } = decodeMessage("ReadResponse", wire.ReadResponse, bytes);
  if (results) return { kind: "results", results: (results.results ?? []).map(resultFromWire) };
  if (refused) return { kind: "refused", refusal: refusalFromWire(refused) };
  throw new DecodeError("ReadResponse", "it has no outcome");
}

export function encodeLeaseRequest({ queries, answerAs }: LeaseRequest): Uint8Array {
  const leaseQueryToWire = ({
    kind,
    bytes,
    caller,
  }: RawLeaseQuery): quorate.internal.v1.RawLeaseQuery.$Properties => {
    const unchecked = caller === undefined;
    return kind === "keep-alive" ? { keepAlive: bytes, unchecked } : { timeToLive: bytes, unchecked };
  };
  return wire.LeaseRequest.encode({
    queries: queries.map(leaseQueryToWire),
    answerAs: wireId(answerAs ?? 0n),
  }).finish();
}

/** @throws {DecodeError} */
export function decodeLeaseRequest(bytes: Uint8Array): LeaseRequest<LeaseQuery> {
  const message = decodeMessage("LeaseRequest", wire.LeaseRequest, bytes);
  const queries = message.queries.map((query): LeaseQuery => {
    const uncheckedFlag = query.unchecked === true ? ({ isUnchecked: true } as const) : undefined;
    if (query.keepAlive)
      return { kind: "keep-alive", id: decodeLeaseKeepAliveRequest(query.keepAlive), ...uncheckedFlag };
    if (query.timeToLive)
      return { kind: "time-to-live", ...decodeLeaseTimeToLiveRequest(query.timeToLive), ...uncheckedFlag };
    throw new DecodeError("RawLeaseQuery", "its kind is not known");
  });
  return { queries, answerAs: optionalMemberId(message.answerAs) };
}

function readToWire({ kind, bytes, caller }: RawRead): quorate.internal.v1.RawRead.$Properties {
  const encodedCaller = caller === undefined ? null : callerToWire(caller);
  // "slice" is the most common kind of read, so it is handled separately. An object literal with fixed keys
  // is faster than one with a computed key.
  if (kind === "slice") return { slice: bytes, caller: encodedCaller };
  return { [kind === "lease-access" ? "leaseAccess" : kind]: bytes, caller: encodedCaller };
}

function rawReadFromWire(message: quorate.internal.v1.RawRead.$Properties): RawRead {
  const read = rawReadWithoutCaller(message);
  return message.caller ? { ...read, caller: callerFromWire(message.caller) } : read;
}

function rawReadWithoutCaller(message: quorate.internal.v1.RawRead.$Properties): RawRead {
  if (message.range) return { kind: "range", bytes: message.range };
  if (message.txn) return { kind: "txn", bytes: message.txn };
  if (message.page) return { kind: "page", bytes: message.page };
  if (message.slice) return { kind: "slice", bytes: message.slice };
  if (message.leases) return { kind: "leases", bytes: message.leases };
  if (message.alarms) return { kind: "alarms", bytes: message.alarms };
  if (message.leaseAccess) return { kind: "lease-access", bytes: message.leaseAccess };
  if (message.auth) return { kind: "auth", bytes: message.auth };
  if (message.quotas) return { kind: "quotas", bytes: message.quotas };
  throw new DecodeError("RawRead", "its kind is not known");
}

function resultToWire(result: Result): WireResult {
  const { cost } = result;
  if (cost === undefined) return outcomeToWire(result);
  return { ...outcomeToWire(result), cost: { bytes: cost.bytes, keptValues: [...cost.keptValues] } };
}

function resultFromWire(message: WireResult): Result {
  if (!message.cost) return outcomeFromWire(message);
  const rewrittenValues = (message.cost.keptValues ?? []).map(({ key, bytes }) => ({
    key: key ?? EMPTY_BYTES,
    bytes: bytes ?? 0,
  }));
  return {
    ...outcomeFromWire(message),
    cost: { bytes: toSafeCounter(message.cost.bytes ?? 0, "cost"), keptValues: rewrittenValues },
  };
}

function outcomeToWire(result: Result): WireResult {
  if (!result.ok) return { failure: failureToWire(result.failure) };
  const { bytes, next, large } = result;
  if (large !== undefined) return { large: { header: bytes, id: wireId(large) } };
  return next === undefined ? { ok: bytes } : { partial: { response: bytes, next } };
}

function outcomeFromWire(message: WireResult): Result {
  if (message.ok) return { ok: true, bytes: message.ok };
  if (message.partial) {
    const { response, next } = message.partial;
    return { ok: true, bytes: response ?? EMPTY_BYTES, next: next ?? EMPTY_BYTES };
  }
  if (message.large) {
    const { header, id } = message.large;
    return { ok: true, bytes: header ?? EMPTY_BYTES, large: unsignedId(id ?? 0) };
  }
  if (message.failure) return { ok: false, failure: failureFromWire(message.failure) };
  throw new DecodeError("Result", "it is neither a response nor a failure");
}

function refusalToWire(refusal: Refusal): WireRefused {
  return {
    reason: WIRE_REASON_BY_REFUSAL_REASON[refusal.reason],
    term: refusal.term,
    leader: wireId(refusal.leader ?? 0n),
  };
}

function refusalFromWire(message: WireRefused): Refusal {
  return {
    reason: REFUSAL_REASON_BY_WIRE_REASON.get(message.reason ?? 0) ?? "unspecified",
    term: termFromWire(message.term ?? 0),
    leader: optionalMemberId(message.leader ?? 0),
  };
}

const { Reason } = wire.Refused;

const WIRE_REASON_BY_REFUSAL_REASON: Readonly<Record<RefusalReason, quorate.internal.v1.Refused.Reason>> = {
  unspecified: Reason.UNSPECIFIED,
  "not-leader": Reason.NOT_LEADER,
  "wrong-term": Reason.WRONG_TERM,
  overloaded: Reason.OVERLOADED,
  "not-confirmed": Reason.NOT_CONFIRMED,
  stopping: Reason.STOPPING,
  malformed: Reason.MALFORMED,
  superseded: Reason.SUPERSEDED,
  restarted: Reason.RESTARTED,
  "configuration-pending": Reason.CONFIGURATION_PENDING,
};

const REFUSAL_REASON_BY_WIRE_REASON: ReadonlyMap<number, RefusalReason> = new Map(
  Object.entries(WIRE_REASON_BY_REFUSAL_REASON).map(([reason, wireReason]) => [
    wireReason,
    reason as RefusalReason,
  ]),
);

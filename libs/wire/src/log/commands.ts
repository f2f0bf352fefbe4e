import { assertNever, ByteArena, EMPTY_BYTES } from "@quorate/base";
import type { Caller } from "@quorate/auth";
import { decodeAlarmQuery, decodeAlarmRequest, DecodeError, decodeMessage, quorate } from "@quorate/protocol";
import type { Command, ReadCommand } from "@quorate/state-machine";
import { decodeApplyReport } from "./integrity-message";
import { callerFromWire, decodeAuthCommand, decodeLeaseAccess, encodeCaller } from "../etcd-api/auth";
import {
  decodeCompactRequest,
  decodeDeleteRangeRequest,
  decodeLeaseGrantRequest,
  decodeLeaseRevokeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
} from "../etcd-api/etcd-requests";
import { decodeLeaseCheckpoint, decodeLeaseExpire } from "./lease-commands";
import { decodeQuotaCommand, decodeQuotaQuery } from "../etcd-api/quotas";

const { RawCommandBatch } = quorate.internal.v1;

/**
 * An undecoded command: its kind and its encoded request. The request is an etcdserverpb message of a client,
 * or a lease command of the leader.
 */
export interface RawCommand {
  readonly kind: Exclude<Command["kind"], "membership" | "voided">;
  readonly bytes: Uint8Array;
  readonly caller?: Caller | undefined;
}

interface CommandCodec<Kind> {
  /** The name of the command's field in the protobuf message `RawCommand`. */
  readonly name: Exclude<
    keyof quorate.internal.v1.RawCommand.$Properties,
    "caller" | "request" | "$unknowns"
  >;
  /** The number of that protobuf field. */
  readonly field: number;
  readonly decode: (bytes: Uint8Array) => Extract<Command, { kind: Kind }>["request"];
  /**
   * The minimum cluster version that the command needs. Set only if that version is above 12, which all
   * members support.
   */
  readonly minClusterVersion?: number;
}

const COMMAND_CODECS: { readonly [Kind in RawCommand["kind"]]: CommandCodec<Kind> } = {
  put: { name: "put", field: 1, decode: decodePutRequest },
  "delete-range": { name: "deleteRange", field: 2, decode: decodeDeleteRangeRequest },
  txn: { name: "txn", field: 3, decode: decodeTxnRequest },
  compact: { name: "compact", field: 4, decode: decodeCompactRequest },
  "lease-grant": { name: "leaseGrant", field: 5, decode: decodeLeaseGrantRequest },
  "lease-revoke": { name: "leaseRevoke", field: 6, decode: decodeLeaseRevokeRequest },
  "lease-expire": { name: "leaseExpire", field: 7, decode: decodeLeaseExpire },
  "lease-checkpoint": { name: "leaseCheckpoint", field: 8, decode: decodeLeaseCheckpoint },
  alarm: { name: "alarm", field: 9, decode: decodeAlarmRequest },
  "apply-report": { name: "applyReport", field: 10, decode: decodeApplyReport },
  auth: { name: "auth", field: 11, decode: decodeAuthCommand },
  quota: { name: "quota", field: 12, decode: decodeQuotaCommand },
};
const COMMAND_KINDS = Object.keys(COMMAND_CODECS) as RawCommand["kind"][];

/** An undecoded read of a client. */
export interface RawRead {
  readonly kind: Exclude<ReadCommand["kind"], "unread">;
  readonly bytes: Uint8Array;
  readonly caller?: Caller | undefined;
}

/**
 * The memory arena for the payloads of log entries. Nothing else is allocated from this arena, so an entry in
 * Raft's cache doesn't keep unrelated data alive.
 */
const entryArena = new ByteArena();

/**
 * Encodes the payload of a command entry: the requests of many clients, in order, without decoding them.
 *
 * The size is computed first, and each request is then written once. A generic protobuf writer would copy
 * each request four times, because of the two levels of nesting.
 *
 * @param enclosingMessage If set, the payload is embedded in a larger protobuf message, which is returned
 *   instead. `others` are that message's other fields, already encoded. `field` is the payload's field
 *   number.
 */
export function encodeCommandBatch(
  commands: readonly RawCommand[],
  enclosingMessage?: { readonly others: Uint8Array; readonly field: number },
): Uint8Array {
  let size = 0;
  const encodedCallers: Uint8Array[] = [];
  for (const { bytes, caller } of commands) {
    const encodedCaller = caller === undefined ? EMPTY_BYTES : encodeCaller(caller);
    encodedCallers.push(encodedCaller);
    size += delimitedSize(commandSize(bytes, encodedCaller));
  }
  const payload = entryArena.allocate(
    enclosingMessage === undefined ? size : enclosingMessage.others.length + delimitedSize(size),
  );
  let offset = 0;
  if (enclosingMessage !== undefined) {
    payload.set(enclosingMessage.others);
    offset = writeTagAndLength(payload, enclosingMessage.others.length, enclosingMessage.field, size);
  }
  for (let commandIndex = 0; commandIndex < commands.length; commandIndex += 1) {
    const { kind, bytes } = commands[commandIndex]!;
    const encodedCaller = encodedCallers[commandIndex]!;
    offset = writeTagAndLength(payload, offset, COMMANDS_FIELD, commandSize(bytes, encodedCaller));
    offset = writeField(payload, offset, COMMAND_CODECS[kind].field, bytes);
    if (encodedCaller !== EMPTY_BYTES) offset = writeField(payload, offset, CALLER_FIELD, encodedCaller);
  }
  return payload;
}

/**
 * Decodes the payload of a command entry. Byte fields are views into `payload`.
 *
 * Each command is decoded separately, by the same function with which a gateway validates it. So every node
 * can decode any command that a gateway has accepted, however deeply the command is nested.
 *
 * @throws {DecodeError} A command is malformed or of an unknown kind.
 */
export function decodeCommandBatch(payload: Uint8Array): Command[] {
  return decodeRawCommandBatch(payload).map(decodeCommand);
}

/**
 * Like {@link decodeCommandBatch}, but leaves the commands encoded.
 *
 * @throws {DecodeError}
 */
export function decodeRawCommandBatch(payload: Uint8Array): RawCommand[] {
  return decodeMessage("CommandBatch", RawCommandBatch, payload).commands.map((message) => {
    const raw = rawCommandFromWire(message);
    return message.caller ? { ...raw, caller: callerFromWire(message.caller) } : raw;
  });
}

function rawCommandFromWire(message: quorate.internal.v1.RawCommand.$Properties): RawCommand {
  for (const kind of COMMAND_KINDS) {
    const bytes = message[COMMAND_CODECS[kind].name];
    if (bytes) return { kind, bytes };
  }
  throw new DecodeError("Command", "its kind is not known", { unknownKind: true });
}

/** @throws {DecodeError} */
export function decodeCommand(raw: RawCommand): Command {
  const command = { kind: raw.kind, request: COMMAND_CODECS[raw.kind].decode(raw.bytes) } as Command;
  return raw.caller === undefined ? command : { ...command, caller: raw.caller };
}

/** @throws {DecodeError} */
export function decodeRead(raw: RawRead): ReadCommand {
  const read = decodeReadRequest(raw);
  return raw.caller === undefined ? read : { ...read, caller: raw.caller };
}

function decodeReadRequest(raw: RawRead): ReadCommand {
  switch (raw.kind) {
    case "range":
      return { kind: "range", request: decodeRangeRequest(raw.bytes) };
    case "page":
      return { kind: "page", request: decodeRangeRequest(raw.bytes) };
    case "slice":
      return { kind: "slice", request: decodeRangeRequest(raw.bytes) };
    case "txn":
      return { kind: "txn", request: decodeTxnRequest(raw.bytes) };
    case "leases":
      return { kind: "leases" }; // the request has no fields
    case "alarms":
      return { kind: "alarms", type: decodeAlarmQuery(raw.bytes).type };
    case "lease-access":
      return { kind: "lease-access", ...decodeLeaseAccess(raw.bytes) };
    case "auth":
      return { kind: "auth" };
    case "quotas":
      return { kind: "quotas", request: decodeQuotaQuery(raw.bytes) };
    default:
      return assertNever(raw.kind);
  }
}

/**
 * True if all members can apply every command of the batch. This is checked before a batch enters the log,
 * because a member stops applying at a command of an unknown kind. Reads only tags and lengths, without
 * decoding the requests.
 *
 * @param clusterVersion The cluster version at the end of the log.
 * @param minVersionByKind The minimum cluster version of each command kind that needs a version above 12. All
 *   members support version 12.
 */
export function canAllMembersApply(
  payload: Uint8Array,
  clusterVersion: number,
  minVersionByKind: Partial<Record<RawCommand["kind"], number>> = MIN_VERSION_BY_KIND,
): boolean {
  for (let offset = 0; offset < payload.length;) {
    const commandField = readTagAndLength(payload, offset, payload.length);
    if (commandField?.field !== COMMANDS_FIELD) return false;
    const requestField = readTagAndLength(payload, commandField.start, commandField.end);
    if (requestField === undefined) return false;
    const kind = KINDS_BY_FIELD.get(requestField.field);
    if (kind === undefined || (minVersionByKind[kind] ?? 0) > clusterVersion) return false;
    if (requestField.end < commandField.end) {
      const callerField = readTagAndLength(payload, requestField.end, commandField.end);
      if (callerField?.field !== CALLER_FIELD || callerField.end !== commandField.end) return false;
    }
    offset = commandField.end;
  }
  return true;
}

const MIN_VERSION_BY_KIND = Object.fromEntries(
  COMMAND_KINDS.map((kind) => [kind, COMMAND_CODECS[kind].minClusterVersion ?? 0]),
);

/** The field number of RawCommandBatch.commands. */
const COMMANDS_FIELD = 1;

/** The field number of RawCommand.caller. */
const CALLER_FIELD = 15;

const KINDS_BY_FIELD = new Map(COMMAND_KINDS.map((kind) => [COMMAND_CODECS[kind].field, kind]));

const WIRE_TYPE_LENGTH_DELIMITED = 2;

/** The size of a length-delimited field with a number below 16: tag, length and content. */
function delimitedSize(contentLength: number): number {
  let size = 2 + contentLength;
  for (let remainingLengthBits = contentLength >>> 7; remainingLengthBits > 0; remainingLengthBits >>>= 7)
    size += 1;
  return size;
}

function commandSize(request: Uint8Array, caller: Uint8Array): number {
  return delimitedSize(request.length) + (caller === EMPTY_BYTES ? 0 : delimitedSize(caller.length));
}

/** Writes a length-delimited protobuf field, and returns the offset after it. */
function writeField(target: Uint8Array, start: number, field: number, content: Uint8Array): number {
  const offset = writeTagAndLength(target, start, field, content.length);
  target.set(content, offset);
  return offset + content.length;
}

/**
 * Writes the tag and the length of a length-delimited protobuf field. Returns the offset at which the content
 * starts.
 */
function writeTagAndLength(target: Uint8Array, start: number, field: number, contentLength: number): number {
  let offset = start;
  target[offset++] = (field << 3) | WIRE_TYPE_LENGTH_DELIMITED;
  let remainingLengthBits = contentLength;
  for (; remainingLengthBits > 127; remainingLengthBits >>>= 7)
    target[offset++] = (remainingLengthBits & 127) | 128;
  target[offset++] = remainingLengthBits;
  return offset;
}

/**
 * Reads the tag and the length of a length-delimited protobuf field at `start`. The field number must be
 * below 16. Returns `undefined` if the field doesn't end before `limit`, or has another wire type.
 */
function readTagAndLength(
  source: Uint8Array,
  start: number,
  limit: number,
): { readonly field: number; readonly start: number; readonly end: number } | undefined {
  const tag = source[start] ?? 0;
  let length = 0;
  let offset = start + 1;
  for (let multiplier = 1; ; multiplier *= 128) {
    if (offset >= limit || multiplier > 2 ** 28) return undefined;
    const byte = source[offset++]!;
    length += (byte & 127) * multiplier;
    if (byte < 128) break;
  }
  const end = offset + length;
  if ((tag & 7) !== WIRE_TYPE_LENGTH_DELIMITED || end > limit) return undefined;
  return { field: tag >>> 3, start: offset, end };
}

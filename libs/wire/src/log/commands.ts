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
  /** The name and the number of the command's field in the message `RawCommand`. */
  readonly name: Exclude<
    keyof quorate.internal.v1.RawCommand.$Properties,
    "caller" | "request" | "$unknowns"
  >;
  readonly field: number;
  readonly decode: (bytes: Uint8Array) => Extract<Command, { kind: Kind }>["request"];
  /** The cluster version that the command needs, if that is above 12. */
  readonly since?: number;
}

const COMMANDS: { readonly [Kind in RawCommand["kind"]]: CommandCodec<Kind> } = {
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
const KINDS = Object.keys(COMMANDS) as RawCommand["kind"][];

/** An undecoded read of a client. */
export interface RawRead {
  readonly kind: Exclude<ReadCommand["kind"], "unread">;
  readonly bytes: Uint8Array;
  readonly caller?: Caller | undefined;
}

/**
 * The arena for the payloads of entries. Nothing else is allocated here, so that the entries in Raft's cache
 * keep no other data in memory.
 */
const entryMemory = new ByteArena();

/**
 * Encodes the payload of a command entry: the requests of many clients, in order, without decoding them.
 *
 * It computes the size first and then writes each request once. A generic writer would copy it four times,
 * because of the two levels of nesting.
 *
 * @param within Encodes the payload as this field of a message, after the encoded other fields.
 */
export function encodeCommandBatch(
  commands: readonly RawCommand[],
  within?: { readonly others: Uint8Array; readonly field: number },
): Uint8Array {
  let size = 0;
  const callers: Uint8Array[] = [];
  for (const { bytes, caller } of commands) {
    const encoded = caller === undefined ? EMPTY_BYTES : encodeCaller(caller);
    callers.push(encoded);
    size += delimitedSize(commandSize(bytes, encoded));
  }
  const payload = entryMemory.allocate(
    within === undefined ? size : within.others.length + delimitedSize(size),
  );
  let offset = 0;
  if (within !== undefined) {
    payload.set(within.others);
    offset = writeHead(payload, within.others.length, within.field, size);
  }
  for (let position = 0; position < commands.length; position += 1) {
    const { kind, bytes } = commands[position]!;
    const caller = callers[position]!;
    offset = writeHead(payload, offset, COMMANDS_FIELD, commandSize(bytes, caller));
    offset = writeField(payload, offset, COMMANDS[kind].field, bytes);
    if (caller !== EMPTY_BYTES) offset = writeField(payload, offset, CALLER_FIELD, caller);
  }
  return payload;
}

/**
 * Decodes the payload of a command entry. Byte fields are views into `payload`.
 *
 * Each command is decoded alone, with the same function that a gateway uses to validate it. So every node can
 * apply what a gateway accepts, however deep it is nested.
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
    const raw = rawCommand(message);
    return message.caller ? { ...raw, caller: callerFromWire(message.caller) } : raw;
  });
}

function rawCommand(message: quorate.internal.v1.RawCommand.$Properties): RawCommand {
  for (const kind of KINDS) {
    const bytes = message[COMMANDS[kind].name];
    if (bytes) return { kind, bytes };
  }
  throw new DecodeError("Command", "its kind is not known", { unknownKind: true });
}

/** @throws {DecodeError} */
export function decodeCommand(raw: RawCommand): Command {
  const command = { kind: raw.kind, request: COMMANDS[raw.kind].decode(raw.bytes) } as Command;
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
 * True if all members can apply every command of the batch. Checked before a batch enters the log, because a
 * member stops at a command of an unknown kind. Reads only tags and lengths, without decoding the requests.
 *
 * @param clusterVersion The cluster version at the end of the log.
 * @param since For each kind that needs a cluster version above 12, that version.
 */
export function isApplicable(
  payload: Uint8Array,
  clusterVersion: number,
  since: Partial<Record<RawCommand["kind"], number>> = MIN_VERSION_BY_KIND,
): boolean {
  for (let offset = 0; offset < payload.length;) {
    const command = readHead(payload, offset, payload.length);
    if (command?.field !== COMMANDS_FIELD) return false;
    const request = readHead(payload, command.start, command.end);
    if (request === undefined) return false;
    const kind = KINDS_BY_FIELD.get(request.field);
    if (kind === undefined || (since[kind] ?? 0) > clusterVersion) return false;
    if (request.end < command.end) {
      const caller = readHead(payload, request.end, command.end);
      if (caller?.field !== CALLER_FIELD || caller.end !== command.end) return false;
    }
    offset = command.end;
  }
  return true;
}

const MIN_VERSION_BY_KIND = Object.fromEntries(KINDS.map((kind) => [kind, COMMANDS[kind].since ?? 0]));

/** The field number of RawCommandBatch.commands. */
const COMMANDS_FIELD = 1;

/** The field number of RawCommand.caller. */
const CALLER_FIELD = 15;

const KINDS_BY_FIELD = new Map(KINDS.map((kind) => [COMMANDS[kind].field, kind]));

const LENGTH_DELIMITED = 2;

/** The size of a length-delimited field with a number below 16: tag, length and content. */
function delimitedSize(contentLength: number): number {
  let size = 2 + contentLength;
  for (let remaining = contentLength >>> 7; remaining > 0; remaining >>>= 7) size += 1;
  return size;
}

function commandSize(request: Uint8Array, caller: Uint8Array): number {
  return delimitedSize(request.length) + (caller === EMPTY_BYTES ? 0 : delimitedSize(caller.length));
}

/** Returns the position after the field. */
function writeField(target: Uint8Array, start: number, field: number, content: Uint8Array): number {
  const offset = writeHead(target, start, field, content.length);
  target.set(content, offset);
  return offset + content.length;
}

/** Writes tag and length. Returns the position of the content. */
function writeHead(target: Uint8Array, start: number, field: number, contentLength: number): number {
  let offset = start;
  target[offset++] = (field << 3) | LENGTH_DELIMITED;
  let remaining = contentLength;
  for (; remaining > 127; remaining >>>= 7) target[offset++] = (remaining & 127) | 128;
  target[offset++] = remaining;
  return offset;
}

/**
 * Reads the tag and length at `start` of a length-delimited field with a number below 16. Returns `undefined`
 * if there is no complete one before `limit`.
 */
function readHead(
  source: Uint8Array,
  start: number,
  limit: number,
): { readonly field: number; readonly start: number; readonly end: number } | undefined {
  const tag = source[start] ?? 0;
  let length = 0;
  let offset = start + 1;
  for (let shift = 1; ; shift *= 128) {
    if (offset >= limit || shift > 2 ** 28) return undefined;
    const byte = source[offset++]!;
    length += (byte & 127) * shift;
    if (byte < 128) break;
  }
  const end = offset + length;
  if ((tag & 7) !== LENGTH_DELIMITED || end > limit) return undefined;
  return { field: tag >>> 3, start: offset, end };
}

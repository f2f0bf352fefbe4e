import { Reader, util } from "protobufjs/minimal";
import { DecodeError } from "./errors";
import "./one-of-setter";
import { recycleWriters } from "./recycled-writer";

export { authpb, etcdserverpb, grpc, mvccpb, quorate, v3electionpb, v3lockpb } from "../../gen/protocol";

/**
 * The maximum nesting depth of protobuf messages. The default of protobufjs is 100, which is too low. etcd
 * accepts transactions that are nested 128 deep, because it allows 128 operations and each level uses at
 * least one. Each level consists of two messages.
 */
export const NESTING_MAX = 512;

// The generated protobuf code reads the nesting limit from these globals on each call. There is no other way
// to set the limit.
Reader.recursionLimit = NESTING_MAX;
util.recursionLimit = NESTING_MAX;
recycleWriters();

/**
 * Decodes one message. Byte fields are views into `bytes`.
 *
 * @param messageName The message's name, for the error.
 * @throws {DecodeError} `bytes` is malformed.
 */
export function decodeMessage<T>(
  messageName: string,
  messageType: { decode(bytes: Uint8Array): T },
  bytes: Uint8Array,
): T {
  try {
    return messageType.decode(bytes);
  } catch (cause) {
    throw new DecodeError(messageName, undefined, { cause });
  }
}

/** Protobuf's wire types, for performance-critical code that writes its fields directly. */
export const VARINT = 0;
export const BYTES = 2;

/** Returns the protobuf tag for a field number and a wire type. */
export function tag(field: number, wireType: number): number {
  return (field << 3) | wireType;
}

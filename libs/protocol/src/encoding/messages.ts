import { Reader, util } from "protobufjs/minimal";
import { DecodeError } from "./errors";
import "./one-of-setter";
import { recycleWriters } from "./recycled-writer";

export { authpb, etcdserverpb, grpc, mvccpb, quorate, v3electionpb, v3lockpb } from "../../gen/protocol";

/**
 * The maximum nesting of messages. The default of protobufjs is 100, but etcd accepts transactions that are
 * 128 deep (each level uses up at least one of the allowed operations), and each level is two messages.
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
 * @param subject The message's name, for the error.
 * @throws {DecodeError} `bytes` is malformed.
 */
export function decodeMessage<T>(
  subject: string,
  type: { decode(bytes: Uint8Array): T },
  bytes: Uint8Array,
): T {
  try {
    return type.decode(bytes);
  } catch (cause) {
    throw new DecodeError(subject, undefined, { cause });
  }
}

/** Wire types, for hot paths that write their fields directly. */
export const VARINT = 0;
export const BYTES = 2;

export function tag(field: number, wireType: number): number {
  return (field << 3) | wireType;
}

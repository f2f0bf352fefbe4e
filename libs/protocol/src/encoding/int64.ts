import Long from "long";
import type { Revision } from "@quorate/mvcc";
import { DecodeError } from "./errors";

/** The type of a 64-bit field in protobufjs. */
export type WireInt64 = number | Long;

const TWO_TO_32 = 0x1_0000_0000;

// One 64-bit buffer, viewed both as a bigint and as two 32-bit halves. Converting with bigint shifts instead
// would allocate a bigint per step. The low half comes first, because all platforms of Node are little
// endian.
const int32Halves = new Int32Array(2);
const signed64View = new BigInt64Array(int32Halves.buffer);
const unsigned64View = new BigUint64Array(int32Halves.buffer);

/**
 * Converts a signed 64-bit field to a number, clamped to the range of safe integers. Clients may send any
 * int64. The store's own numbers are all safe integers, so a clamped value still compares with them in the
 * same way.
 */
export function saturatingNumber(value: WireInt64): number {
  if (typeof value === "number") return clampToSafeInteger(value);
  const { high, low } = value;
  if (high === 0) return low >>> 0;
  return clampToSafeInteger(high * TWO_TO_32 + (low >>> 0));
}

/**
 * Converts an unsigned 64-bit counter to a number.
 *
 * @throws {DecodeError} It is above 2^53-1, which no correct sender
 * reaches.
 */
export function toSafeCounter(value: WireInt64 | null | undefined, fieldName: string): number {
  if (value == null) return 0;
  if (typeof value === "number") return value;
  const counter = (value.high >>> 0) * TWO_TO_32 + (value.low >>> 0);
  if (counter > Number.MAX_SAFE_INTEGER)
    throw new DecodeError(fieldName, `${value.toString()} is above 2^53-1`);
  return counter;
}

export function revisionOf(value: WireInt64 | null | undefined): Revision {
  return toSafeCounter(value, "revision") as Revision;
}

/** Converts an unsigned 64-bit id (of a cluster or member) to a bigint from 0 to 2^64-1. */
export function unsignedId(value: WireInt64): bigint {
  if (typeof value === "number") return BigInt(value);
  int32Halves[0] = value.low;
  int32Halves[1] = value.high;
  return unsigned64View[0]!;
}

/** Converts a signed 64-bit id (of a lease) to a bigint. */
export function signedId(value: WireInt64): bigint {
  if (typeof value === "number") return BigInt(value);
  if (value.low === 0 && value.high === 0) return 0n;
  int32Halves[0] = value.low;
  int32Halves[1] = value.high;
  return signed64View[0]!;
}

/** Converts a signed or unsigned id for protobufjs, which would write a plain bigint as 0. */
export function wireId(id: bigint): Long {
  if (id === 0n) return Long.ZERO;
  unsigned64View[0] = id; // keeps the low 64 bits, also of negative ids
  return new Long(int32Halves[0]!, int32Halves[1]!);
}

function clampToSafeInteger(value: number): number {
  if (value > Number.MAX_SAFE_INTEGER) return Number.MAX_SAFE_INTEGER;
  if (value < Number.MIN_SAFE_INTEGER) return Number.MIN_SAFE_INTEGER;
  return value;
}

import { readUint32, writeUint32 } from "@quorate/base";
import { NO_LEASE, type LeaseId } from "./types";

/**
 * Writes a lease id as 8 bytes, big endian, two's complement. These bytes of `target` must be zero
 * beforehand, because nothing is written for `NO_LEASE`.
 */
export function writeLease(target: Uint8Array, offset: number, lease: LeaseId): void {
  if (lease === NO_LEASE) return; // true for nearly every key, and avoids slow big integers
  const bits = BigInt.asUintN(64, lease);
  writeUint32(target, offset, Number(bits >> 32n));
  writeUint32(target, offset + 4, Number(bits & 0xffff_ffffn));
}

export function readLease(bytes: Uint8Array, offset: number): LeaseId {
  const highBits = readUint32(bytes, offset);
  const lowBits = readUint32(bytes, offset + 4);
  if (highBits === 0 && lowBits === 0) return NO_LEASE;
  return BigInt.asIntN(64, (BigInt(highBits) << 32n) | BigInt(lowBits)) as LeaseId;
}

import { assertNever, crc32, ScratchMemory, writeUint64 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { CommandOutcome, StateError } from "./types";

/**
 * The changes that applying one log entry has made, as input for the effect hash. These changes don't depend
 * on how entries are batched.
 */
export interface EntryEffects {
  readonly index: number;
  /** The store's revision and compact revision after the entry. */
  readonly revision: Revision;
  readonly compactRevision: Revision;
  readonly outcomes: readonly CommandOutcome[];
  /**
   * A large entry is applied in several steps. This is the checksum of the events that its earlier steps have
   * already written, and that are no longer in memory.
   */
  readonly writtenEvents?: Checksum | undefined;
  /** The encoded events of the entry, after `writtenEvents`. */
  readonly events: Uint8Array;
  /** The encoded changes of leases. */
  readonly leases: Uint8Array;
  /** The encoded membership, if it changed. */
  readonly membership: Uint8Array;
  /** The encoded changes of alarms. */
  readonly alarms: Uint8Array;
  /** All users and roles, if they changed. */
  readonly auth: Uint8Array;
}

/** The CRC-32 and the length of bytes that are no longer in memory. */
export interface Checksum {
  readonly crc: number;
  readonly length: number;
}

export function extendChecksum(previousChecksum: Checksum | undefined, bytes: Uint8Array): Checksum {
  return {
    crc: chainBytes(bytes, previousChecksum?.crc ?? 0),
    length: (previousChecksum?.length ?? 0) + bytes.length,
  };
}

/** The hashed bytes of an entry begin with three 8-byte numbers: index, revision and compact revision. */
const HEADER_BYTES = 24;
/**
 * Reusable memory for the bytes that are hashed first: those three numbers, and one byte for each command's
 * outcome.
 */
const FRAME_SCRATCH = new ScratchMemory();

/**
 * Computes the effect hash (a running hash over the changes of all applied entries) after an entry, from the
 * hash before that entry. Members with different hashes at the same index have diverged. CRC-32 detects
 * accidental differences, but not forged ones.
 */
export function chainEffects(previousHash: number, effects: EntryEffects): number {
  const { outcomes } = effects;
  const headerAndOutcomes = FRAME_SCRATCH.allocate(HEADER_BYTES + outcomes.length);
  writeUint64(headerAndOutcomes, 0, effects.index);
  writeUint64(headerAndOutcomes, 8, effects.revision);
  writeUint64(headerAndOutcomes, 16, effects.compactRevision + 1);
  for (let index = 0; index < outcomes.length; index += 1)
    headerAndOutcomes[HEADER_BYTES + index] = outcomeCode(outcomes[index]!);
  let hash = crc32(headerAndOutcomes, previousHash);
  hash = chainChecksum(effects.writtenEvents, hash);
  hash = chainBytes(effects.events, hash);
  hash = chainBytes(effects.leases, hash);
  hash = chainBytes(effects.alarms, hash);
  hash = chainBytes(effects.membership, hash);
  return chainBytes(effects.auth, hash);
}

function chainBytes(bytes: Uint8Array, previousHash: number): number {
  return bytes.length === 0 ? previousHash : crc32(bytes, previousHash);
}

/**
 * Computes the result of `chainBytes` from a checksum, without the bytes. This works because a CRC is linear:
 * crc32(bytes, seed) = crc32(bytes, 0) ^ ~crc32(as many zeros, ~seed).
 */
function chainChecksum(checksum: Checksum | undefined, previousHash: number): number {
  if (checksum === undefined) return previousHash;
  const zeros = new Uint8Array(Math.min(checksum.length, 64 * 1024));
  let crcOfZeros = ~previousHash >>> 0;
  for (let bytesLeft = checksum.length; bytesLeft > 0; bytesLeft -= zeros.length)
    crcOfZeros = crc32(zeros.subarray(0, bytesLeft), crcOfZeros);
  return (~crcOfZeros ^ checksum.crc) >>> 0;
}

/**
 * Returns the number that stands for an outcome in the effect hash. Members of different versions compare
 * these numbers, so never reuse or change one.
 */
function outcomeCode(outcome: CommandOutcome): number {
  if (!outcome.ok) return errorCode(outcome.error);
  const { response } = outcome;
  if (response.kind === "txn") return response.response.succeeded ? 0 : 1;
  return response.kind === "lease-expire" && !response.response.expired ? 2 : 0;
}

function errorCode(error: StateError): number {
  switch (error.code) {
    case "compacted":
      return 16;
    case "future-revision":
      return 17;
    case "key-not-found":
      return 18;
    case "lease-not-found":
      return 19;
    case "lease-exists":
      return 20;
    case "lease-ttl-too-large":
      return 21;
    case "no-space":
      return 22;
    case "corrupt-cluster":
      return 23;
    case "member-exists":
      return 24;
    case "peer-urls-exist":
      return 25;
    case "member-not-found":
      return 26;
    case "member-not-learner":
      return 27;
    case "too-many-learners":
      return 28;
    case "no-voters-left":
      return 29;
    case "membership-unsettled":
      return 30;
    case "voided":
      return 31;
    case "answer-too-large":
      return 32;
    case "no-revision-left":
      return 33;
    case "root-user-missing":
      return 34;
    case "root-role-missing":
      return 35;
    case "user-name-empty":
      return 36;
    case "user-exists":
      return 37;
    case "user-not-found":
      return 38;
    case "role-name-empty":
      return 39;
    case "role-exists":
      return 40;
    case "role-not-found":
      return 41;
    case "role-not-granted":
      return 42;
    case "permission-not-given":
      return 43;
    case "permission-not-granted":
      return 44;
    case "invalid-auth-management":
      return 45;
    case "permission-denied":
      return 46;
    case "auth-revision-old":
      return 47;
    case "invalid-auth-token":
      return 48;
    case "quota-exceeded":
      return 49;
    case "quota-not-found":
      return 50;
    case "quota-invalid":
      return 51;
    case "too-many-quotas":
      return 52;
    default:
      return assertNever(error);
  }
}

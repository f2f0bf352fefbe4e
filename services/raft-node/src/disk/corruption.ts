import { hasErrorCode } from "@quorate/base";
import type { CorruptPart } from "@quorate/member-directory";
import { StorageCorruptionError, StorageError } from "@quorate/storage";

/** The corrupt part of a member's data, and the reason. */
export interface DetectedCorruption {
  readonly part: CorruptPart;
  readonly why: string;
}

/**
 * The error codes that mean that stored bytes are corrupt. "LEVEL_CORRUPTION" is the RocksDB binding's own
 * code, in case an error was not translated.
 */
const CORRUPTION_CODES: readonly unknown[] = ["storage-corruption", "LEVEL_CORRUPTION"];

/** Whether an error, or one of its causes, means corrupt data. */
export function isCorruption(error: unknown): boolean {
  return hasErrorCode(error, CORRUPTION_CODES);
}

/** The state is so corrupt that it can't be opened. */
export class CorruptStateError extends Error {
  override readonly name = "CorruptStateError";
  readonly code = "storage-corruption";

  constructor(
    message: string,
    /**
     * True if no other member has a copy of this state. The flag is also saved in the marker file that keeps
     * a corrupt member from serving.
     */
    readonly isOnlyCopy: boolean,
  ) {
    super(message);
  }
}

/** The only member of a cluster has lost data. */
export class OnlyCopyError extends StorageCorruptionError {}

/**
 * Codes of errors that no request has caused. This member's disk, memory or build is at fault, and the
 * process must end.
 */
const FATAL_CODES: readonly unknown[] = [
  "unsupported-version",
  "event-format",
  "ERR_MEMORY_ALLOCATION_FAILED",
  "ERR_WORKER_OUT_OF_MEMORY",
];

/**
 * Whether an exception thrown while applying an entry may have been caused by one of the entry's requests. If
 * so, this member can keep running.
 */
export function isRequestFault(error: unknown): boolean {
  if (error instanceof StorageError || isCorruption(error)) return false;
  const { code, message } = (error ?? {}) as { readonly code?: unknown; readonly message?: unknown };
  if (FATAL_CODES.includes(code)) return false;
  return !(error instanceof RangeError && /allocation failed/i.test(String(message)));
}

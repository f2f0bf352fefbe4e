import { hasErrorCode } from "@quorate/base";
import type { CorruptPart } from "@quorate/member-directory";
import { StorageCorruptionError, StorageError } from "@quorate/storage";

/** The corrupt part of a member's data, and the reason. */
export interface DetectedCorruption {
  readonly part: CorruptPart;
  readonly why: string;
}

/**
 * Codes of errors that mean that stored bytes have changed. The second one is the engine's own, in case it
 * was not translated.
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
    /** Whether no other member has this state. The fence marker records this too. */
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
 * Whether a request may have caused an exception while its entry was applied. If so, this member can go on.
 */
export function isRequestFault(error: unknown): boolean {
  if (error instanceof StorageError || isCorruption(error)) return false;
  const { code, message } = (error ?? {}) as { readonly code?: unknown; readonly message?: unknown };
  if (FATAL_CODES.includes(code)) return false;
  return !(error instanceof RangeError && /allocation failed/i.test(String(message)));
}

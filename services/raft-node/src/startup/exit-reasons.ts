import { isDiskFull } from "@quorate/base";
import { StorageError } from "@quorate/storage";
import {
  BrokerAccessError,
  BrokerDeniedError,
  BrokerRefusedError,
  BrokerUnreachableError,
  TransportConfigurationError,
} from "@quorate/transport-nats";
import { EXIT } from "../exit-codes";
import { CorruptStateError } from "../disk/corruption";
import { ThreadStartError } from "../threads/thread-ref";

/** Errors of the file system that last until an operator corrects the path or its permissions. */
const UNUSABLE_PATH_CODES = ["EACCES", "EPERM", "EROFS", "ENOTDIR", "EISDIR", "ENAMETOOLONG"];

/**
 * Matches the messages of errors that mean a shortage of file descriptors, memory or threads. RocksDB and the
 * native library loader provide no error code for these.
 */
const RESOURCE_SHORTAGE_PATTERN =
  /ENFILE|ENOMEM|EAGAIN|open files in system|cannot allocate memory|temporarily unavailable/i;

/** Returns the exit code for a failed start. The code tells a supervisor whether a restart makes sense. */
export function startExitCode(error: Error): number {
  if (["listen", "audit-log", "tls-files"].some((code) => hasCode(error, code))) return EXIT.cannotListen;
  if (error instanceof BrokerUnreachableError || error instanceof BrokerRefusedError)
    return EXIT.brokerUnavailable;
  if (
    error instanceof BrokerAccessError ||
    error instanceof BrokerDeniedError ||
    error instanceof TransportConfigurationError
  )
    return EXIT.brokerDenied;
  if (hasCode(error, "fenced") || error instanceof CorruptStateError) return EXIT.fenced;
  if (hasCode(error, "member-identity")) return EXIT.dataDirectory;
  if (hasCode(error, "join-refused")) return EXIT.brokerDenied;
  if (hasCode(error, "join-unanswered")) return EXIT.brokerUnavailable;
  if (hasCode(error, "member-claimed")) return EXIT.alreadyRunning;
  if (isBuildTooOld(error)) return EXIT.unsupportedVersion;
  if (hasCode(error, "storage-locked")) return EXIT.alreadyRunning;
  if (isDiskFull(error) || hasCode(error, "storage-write")) return EXIT.storageFailed;
  if (RESOURCE_SHORTAGE_PATTERN.test(error.message)) return EXIT.storageFailed;
  if (error instanceof ThreadStartError || error instanceof StorageError) return EXIT.dataDirectory;
  if (UNUSABLE_PATH_CODES.some((code) => hasCode(error, code))) return EXIT.dataDirectory;
  return hasCode(error, "invariant") ? EXIT.invariantBroken : EXIT.storageFailed;
}

/**
 * Whether the error says that this build can't read the log, the state or an entry, because a newer build has
 * written it.
 */
export function isBuildTooOld(error: Error): boolean {
  return hasCode(error, "unsupported-version");
}

function hasCode(error: Error, code: string): boolean {
  return (error as { code?: string }).code === code;
}

/**
 * Returns the final log message and the exit code for a fatal error. It doesn't use `instanceof`, because
 * errors from other threads arrive as copies without their class.
 */
export function describeFatalError(
  messagePrefix: string,
  error: Error,
): { readonly text: string; readonly code: number } {
  const { name, message } = error;
  if (hasCode(error, "storage-full")) return { text: message, code: EXIT.storageFailed };
  if (isDiskFull(error)) {
    const text = `The disk is full. Free some space and start again. (${message})`;
    return { text, code: EXIT.storageFailed };
  }
  const isInvariantViolation = name === "InvariantError" || hasCode(error, "invariant");
  return {
    text: `${messagePrefix}: ${message}`,
    code: isInvariantViolation ? EXIT.invariantBroken : EXIT.storageFailed,
  };
}

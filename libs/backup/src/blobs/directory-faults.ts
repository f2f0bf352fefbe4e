import { hasErrorCode } from "@quorate/base";

/**
 * Errors of the process, the mount or the network. They say nothing about the file that was being accessed.
 */
const GENERAL_FAULTS: readonly unknown[] = [
  ...["EMFILE", "ENFILE", "ENOMEM", "ENOBUFS", "EAGAIN", "EINTR", "EROFS", "ENODEV", "ESTALE", "ETIMEDOUT"],
  ...["EHOSTDOWN", "EHOSTUNREACH", "ENETDOWN", "ENETUNREACH", "ENOTCONN", "ESHUTDOWN"],
  ...["ECONNABORTED", "ECONNREFUSED", "ECONNRESET"],
];

/**
 * True if the error may concern only one file or directory. File systems have too many codes for corruption
 * to list those.
 */
export function isFileSpecificError(error: unknown): boolean {
  return errnoCodeOf(error) !== undefined && !hasErrorCode(error, GENERAL_FAULTS);
}

/** A `catch` handler that turns a missing file into `undefined`. */
export function ignoreMissing(error: unknown): undefined {
  if (errnoCodeOf(error) === "ENOENT") return undefined;
  throw error;
}

export function errnoCodeOf(error: unknown): string | undefined {
  return (error as NodeJS.ErrnoException | undefined)?.code;
}

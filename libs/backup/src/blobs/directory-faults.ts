import { hasErrorCode } from "@quorate/base";

/**
 * The codes of errors that come from the process, the mount or the network. Such errors say nothing about the
 * file that was being accessed.
 */
const NON_FILE_ERROR_CODES: readonly unknown[] = [
  ...["EMFILE", "ENFILE", "ENOMEM", "ENOBUFS", "EAGAIN", "EINTR", "EROFS", "ENODEV", "ESTALE", "ETIMEDOUT"],
  ...["EHOSTDOWN", "EHOSTUNREACH", "ENETDOWN", "ENETUNREACH", "ENOTCONN", "ESHUTDOWN"],
  ...["ECONNABORTED", "ECONNREFUSED", "ECONNRESET"],
];

/**
 * True if the error may concern only one file or directory. Every error code counts, except the codes that
 * come from the process, the mount or the network. The check works by exclusion, because file systems report
 * corruption with too many codes to list.
 */
export function isFileSpecificError(error: unknown): boolean {
  return errnoCodeOf(error) !== undefined && !hasErrorCode(error, NON_FILE_ERROR_CODES);
}

/** A `catch` handler that turns a missing file into `undefined`. */
export function ignoreMissing(error: unknown): undefined {
  if (errnoCodeOf(error) === "ENOENT") return undefined;
  throw error;
}

export function errnoCodeOf(error: unknown): string | undefined {
  return (error as NodeJS.ErrnoException | undefined)?.code;
}

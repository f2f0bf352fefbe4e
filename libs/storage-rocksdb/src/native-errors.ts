import { hasErrorCode } from "@quorate/base";
import {
  StorageCorruptionError,
  type StorageError,
  StorageFormatError,
  StorageFullError,
  StorageLockedError,
  StorageOpenError,
  StorageWriteError,
} from "@quorate/storage";

const DISK_FULL_PATTERN = /no space left|ENOSPC|disk quota|EDQUOT/i;

/** The error for a database that can't be opened, with advice. */
export function toOpenError(directory: string, cause: unknown): StorageError {
  const causeMessage = errorMessageOf(cause);
  const messagePrefix = `Cannot open the database in ${directory}`;
  switch (errorCodeOf(cause)) {
    case "LEVEL_LOCKED":
      return new StorageLockedError(
        `${messagePrefix}: another process has it open. Find it (its command line names the directory) and end it first`,
        { cause },
      );
    case "LEVEL_CORRUPTION":
      return toCorruptionError(directory, cause);
  }
  // A missing manifest, table or log is one that another database file refers to, so data is lost.
  if (/(MANIFEST-\d+|\d+\.(sst|log)): No such file/i.test(causeMessage))
    return toCorruptionError(directory, cause);
  if (hasErrorCode(cause, ["EROFS"]) || /read-only file system/i.test(causeMessage))
    return new StorageOpenError(
      `${messagePrefix}: the file system is read-only. Check the disk, and mount it for writing. (${causeMessage})`,
      { cause },
    );
  if (/permission denied|EACCES|EPERM/i.test(causeMessage)) {
    return new StorageOpenError(
      `${messagePrefix}: no permission. Give this user the right to write there. (${causeMessage})`,
      { cause },
    );
  }
  if (DISK_FULL_PATTERN.test(causeMessage)) return toDiskFullError(messagePrefix, cause);
  // Opening also writes, so a failing disk doesn't mean that the stored data is corrupt.
  if (/(sync|append|write).*(input\/output error|EIO)/is.test(causeMessage)) {
    return new StorageWriteError(
      `${messagePrefix}: the disk failed. Start again; if it goes on failing, replace it and this member. (${causeMessage})`,
      { cause },
    );
  }
  if (/too many open files|EMFILE|ENFILE/i.test(causeMessage)) {
    return new StorageOpenError(
      `${messagePrefix}: too many open files. Raise the limit (ulimit -n). (${causeMessage})`,
      {
        cause,
      },
    );
  }
  if (/does not exist|ENOENT/i.test(causeMessage)) {
    return new StorageOpenError(
      `${messagePrefix}: there is none. Check the directory, or create a new one. (${causeMessage})`,
      { cause },
    );
  }
  if (/not a directory|ENOTDIR|EEXIST/i.test(causeMessage)) {
    return new StorageOpenError(
      `${messagePrefix}: that is not a directory. Choose another path. (${causeMessage})`,
      {
        cause,
      },
    );
  }
  if (/column famil/i.test(causeMessage)) {
    return new StorageFormatError(
      `${messagePrefix}: it has other columns than this version knows. Nothing was changed. Start the version that wrote it, or a newer one. (${causeMessage})`,
      { cause },
    );
  }
  return new StorageOpenError(`${messagePrefix}: ${causeMessage}`, { cause });
}

/**
 * Creates the error for a native binding that can't be loaded. The dynamic loader gives the reason only in
 * its message, so the message is parsed.
 */
export function toEngineLoadError(cause: unknown): StorageError {
  const causeMessage = errorMessageOf(cause).split("\n")[0]!;
  const missingVersion = /\b(?:GLIBC|GLIBCXX|CXXABI)_[\d.]+/.exec(causeMessage)?.[0];
  const reason =
    missingVersion === undefined
      ? causeMessage
      : `a library of this system is too old, and lacks ${missingVersion}`;
  const isLoaderError =
    missingVersion !== undefined || (cause as { code?: unknown }).code === "ERR_DLOPEN_FAILED";
  const remedy = isLoaderError
    ? ". On Linux it needs glibc 2.34 and GLIBCXX 3.4.30, as in Debian 12 and Ubuntu 22.04. Use such a system, or the container image"
    : "";
  return new StorageOpenError(`Cannot load the storage engine: ${reason}${remedy}`, { cause });
}

export function toReadError(directory: string, cause: unknown): StorageError {
  // Read errors that aren't about a checksum usually come from the disk too, and will happen again.
  return toCorruptionError(directory, cause);
}

export function toWriteError(directory: string, cause: unknown): StorageError {
  if (DISK_FULL_PATTERN.test(errorMessageOf(cause)))
    return toDiskFullError(`Cannot write to the database in ${directory}`, cause);
  return new StorageWriteError(
    `A write to the database in ${directory} failed; what is on disk is known only after a restart. (${errorMessageOf(cause)})`,
    { cause },
  );
}

function toDiskFullError(messagePrefix: string, cause: unknown): StorageError {
  const text = `${messagePrefix}: the disk is full. Free some space and start again. (${errorMessageOf(cause)})`;
  return new StorageFullError(text, { cause });
}

function toCorruptionError(directory: string, cause: unknown): StorageError {
  return new StorageCorruptionError(
    `The database in ${directory} is corrupt or unreadable. Keep it for examination, check the disk, and replace ` +
      `this member by a new one. (${errorMessageOf(cause)})`,
    { cause },
  );
}

// Errors of the binding are not always `instanceof Error` (in a worker or a test sandbox), so only their
// fields are used.
function errorCodeOf(cause: unknown): unknown {
  return (cause as { readonly code?: unknown } | null)?.code;
}

function errorMessageOf(cause: unknown): string {
  return String((cause as { readonly message?: unknown } | null)?.message ?? cause);
}

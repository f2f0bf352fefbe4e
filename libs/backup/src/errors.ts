/** A backup is truncated, was changed, or has parts of another backup. */
export class BackupCorruptError extends Error {
  override readonly name = "BackupCorruptError";
  readonly code = "backup-damaged";

  constructor(
    /** The id of the backup. */
    readonly backup: string,
    readonly why: string,
    cause?: unknown,
  ) {
    super(`Cannot use backup ${backup}: ${why}`, { cause });
  }
}

/** The store refuses to return a part of a backup. The backup may still be intact. */
export class BackupUnreadableError extends Error {
  override readonly name = "BackupUnreadableError";
  readonly code = "backup-unreadable";

  constructor(
    /** The id of the backup. */
    readonly backup: string,
    readonly why: string,
    cause?: unknown,
  ) {
    super(`Cannot read backup ${backup}: ${why}`, { cause });
  }
}

/** The backup's encryption key is missing or wrong. */
export class BackupKeyError extends Error {
  override readonly name = "BackupKeyError";
  readonly code = "backup-key";

  constructor(
    /** The id of the backup. */
    readonly backup: string,
    readonly why: string,
  ) {
    super(`Cannot read backup ${backup}: ${why}`);
  }
}

/** The key file is missing or invalid. */
export class KeyFileError extends Error {
  override readonly name = "KeyFileError";
  readonly code = "key-file";

  constructor(path: string, why: string, cause?: unknown) {
    super(`Cannot use the key file ${path}: ${why}`, { cause });
  }
}

/** The backup has a format that only a newer build can read. */
export class BackupFormatError extends Error {
  override readonly name = "BackupFormatError";
  readonly code = "backup-format";

  constructor(
    /** The id of the backup. */
    readonly backup: string,
    readonly format: number,
  ) {
    super(
      `Cannot read backup ${backup}: it has format ${format}, which this build does not know. Use the build that made it, or a newer one`,
    );
  }
}

/** No backup has the requested revision or time. */
export class NoSuchBackupError extends Error {
  override readonly name: string = "NoSuchBackupError";
  readonly code = "no-such-backup";
}

/** The backup was listed, but an agent has merged or removed it since. */
export class BackupRemovedError extends NoSuchBackupError {
  override readonly name = "BackupRemovedError";

  constructor(backup: string) {
    super(`Backup ${backup} was removed while it was being read`);
  }
}

/** Codes of errors that are shown without a stack. */
const EXPECTED_ERROR_CODES: readonly unknown[] = [
  "backup-damaged",
  "backup-encryption-needed",
  "backup-format",
  "backup-key",
  "backup-unreadable",
  "key-file",
  "no-such-backup",
  "blob-store",
  "backup-aborted",
  "backup-source",
  "hash-mismatch",
  "replay-mismatch",
  "restore",
];

/** Returns true for a backup error whose message is enough for the user, so that no stack trace is shown. */
export function isExpectedBackupError(error: unknown): error is Error {
  return error instanceof Error && "code" in error && EXPECTED_ERROR_CODES.includes(error.code);
}

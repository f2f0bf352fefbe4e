/** The file is truncated, partly overwritten, or not a database. */
export class CorruptDatabaseError extends Error {
  override readonly name = "CorruptDatabaseError";
  readonly code = "damaged-database";

  /**
   * @param where The corrupt part of the file, such as "page 7".
   * @param what A description of the corruption.
   */
  constructor(
    readonly where: string,
    readonly what: string,
  ) {
    super(`Cannot read the database: ${where}: ${what}`);
  }
}

/** A file of etcd's log is corrupt or missing. etcd doesn't start from such a log either. */
export class CorruptLogError extends Error {
  override readonly name = "CorruptLogError";
  readonly code = "damaged-log";

  /**
   * @param where The corrupt file, and the position in that file if known.
   * @param what A description of the corruption.
   */
  constructor(
    readonly where: string,
    readonly what: string,
  ) {
    super(`Cannot read etcd's log: ${where}: ${what}`);
  }
}

/** The base class of all storage errors. Other code matches on `code`. */
export abstract class StorageError extends Error {
  abstract readonly code: string;
}

/**
 * A write or sync failed. The contents of the disk are unknown until the store is opened again, so never
 * retry in place.
 */
export class StorageWriteError extends StorageError {
  override readonly name = "StorageWriteError";
  readonly code = "storage-write";
}

/** Stored bytes have changed or are missing. */
export class StorageCorruptionError extends StorageError {
  override readonly name = "StorageCorruptionError";
  readonly code = "storage-corruption";
}

/** Another process, or another object of this one, has the store open. */
export class StorageLockedError extends StorageError {
  override readonly name = "StorageLockedError";
  readonly code = "storage-locked";
}

/**
 * The directory belongs to another member or cluster, is empty although it must hold data, or holds data
 * although it must be empty.
 */
export class StorageIdentityError extends StorageError {
  override readonly name = "StorageIdentityError";
  readonly code = "storage-identity";
}

/**
 * The directory has no log, or a log without a member's identity. If the caller knows that a member's log
 * existed there, this error means that the log was lost.
 */
export class EmptyLogError extends StorageIdentityError {}

/** A newer version wrote the store, in a format that this one cannot read. Nothing was changed. */
export class StorageFormatError extends StorageError {
  override readonly name = "StorageFormatError";
  readonly code = "unsupported-version";
}

/** The store can't be opened for another reason, such as permissions or a missing file. */
export class StorageOpenError extends StorageError {
  override readonly name = "StorageOpenError";
  readonly code = "storage-open";
}

/**
 * The disk is full. The result of the last write is unknown until the store is opened again, which also needs
 * some space.
 */
export class StorageFullError extends StorageError {
  override readonly name = "StorageFullError";
  readonly code = "storage-full";
}

/** The store was used after it was closed, or after its machine crashed in a simulation. */
export class StorageClosedError extends StorageError {
  override readonly name = "StorageClosedError";
  readonly code = "storage-closed";
}

import { hideQuotedCredentials } from "@quorate/base";

/** The name is not valid for a blob. */
export class BlobNameError extends Error {
  override readonly name = "BlobNameError";
  readonly code = "blob-name";

  constructor(blob: string) {
    super(`Cannot use ${JSON.stringify(blob.slice(0, 100))} as the name of a blob`);
  }
}

export class BlobExistsError extends Error {
  override readonly name = "BlobExistsError";
  readonly code = "blob-exists";

  constructor(readonly blob: string) {
    super(`There is a blob ${blob} already`);
  }
}

export class BlobMissingError extends Error {
  override readonly name = "BlobMissingError";
  readonly code = "blob-missing";

  constructor(readonly blob: string) {
    super(`There is no blob ${blob}`);
  }
}

/** The blob store can't be reached or refuses a request. The error message holds no credentials. */
export class BlobStoreError extends Error {
  override readonly name: string = "BlobStoreError";
  readonly code = "blob-store";

  constructor(location: string, reason: string, cause?: unknown) {
    super(hideQuotedCredentials(`Cannot use ${location}: ${reason}`), { cause });
  }
}

/**
 * The store works, but can't deliver one blob or directory, because of its permissions, its storage class or
 * a disk fault.
 */
export class BlobUnreadableError extends BlobStoreError {
  override readonly name = "BlobUnreadableError";

  /** @param blob The name of the blob, or of the directory without a slash at its end. */
  constructor(
    location: string,
    readonly blob: string,
    readonly why: string,
    cause?: unknown,
  ) {
    super(`${blob} in ${location}`, why, cause);
  }
}

// This file doesn't load the AWS SDK, so a process that doesn't use S3 can import it too.

/** When temporary S3 credentials expire. Times are milliseconds since 1970. */
export interface S3Expiry {
  readonly source: "S3";
  readonly expiresAt: number;
  /** The keys should have been renewed by then. */
  readonly renewBy: number;
}

/** The open buckets of this thread. */
export const OPEN_BUCKETS = new Set<{ expiry(): S3Expiry | undefined }>();

/**
 * Returns the first expiry of the keys in use, if any has one. Regular calls keep the keys of an idle bucket
 * renewed.
 */
export function s3Expiries(): S3Expiry[] {
  return [...OPEN_BUCKETS]
    .flatMap((bucket) => bucket.expiry() ?? [])
    .sort((a, b) => a.expiresAt - b.expiresAt)
    .slice(0, 1);
}

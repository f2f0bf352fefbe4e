// This file doesn't load the AWS SDK, so a process that doesn't use S3 can import it too.

/** When temporary S3 credentials expire. Times are milliseconds since 1970. */
export interface S3Expiry {
  readonly source: "S3";
  readonly expiresAt: number;
  /** The time by which the credentials should have been renewed. */
  readonly renewBy: number;
}

/** The S3 buckets that are open in this thread. Each entry reports when its bucket's credentials expire. */
export const OPEN_BUCKETS = new Set<{ expiry(): S3Expiry | undefined }>();

/**
 * Returns the earliest expiry among the S3 credentials in use, or an empty list if none expire. As a side
 * effect, regular calls keep the credentials of an idle bucket renewed.
 */
export function s3Expiries(): S3Expiry[] {
  return [...OPEN_BUCKETS]
    .flatMap((bucket) => bucket.expiry() ?? [])
    .sort((a, b) => a.expiresAt - b.expiresAt)
    .slice(0, 1);
}

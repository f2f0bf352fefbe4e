interface UnopenedBucket<Bucket> {
  readonly location: string;
  open(): Promise<Bucket>;
  /** Opens the bucket with its prefix still percent-encoded. `undefined` if the prefix has no escapes. */
  readonly openEscaped: (() => Promise<Bucket>) | undefined;
}

/**
 * Opens a bucket for backups. Builds of version 0.1 stored the backups for `s3://bucket/a b` below the
 * escaped prefix `a%20b`. If only the escaped prefix has objects, it stays in use, so that the address still
 * finds its backups.
 *
 * @throws {BlobStoreError}
 */
export async function openWhereBackupsAre<Bucket extends { readonly location: string }>(
  unopened: UnopenedBucket<Bucket>,
  hasObjects: (open: () => Promise<Bucket>) => Promise<boolean>,
  warn?: (text: string) => void,
): Promise<Bucket> {
  const { location, openEscaped } = unopened;
  if (openEscaped === undefined || !(await hasObjects(openEscaped))) return await unopened.open();
  if (await hasObjects(() => unopened.open())) {
    warn?.(
      `${location} is used, but its escaped form has objects too. To read these, write a space as %2520 in the address`,
    );
    return await unopened.open();
  }
  const bucketWithEscapedPrefix = await openEscaped();
  warn?.(
    `${bucketWithEscapedPrefix.location} is used in place of ${location}, because it has the objects. Move them to end this warning`,
  );
  return bucketWithEscapedPrefix;
}

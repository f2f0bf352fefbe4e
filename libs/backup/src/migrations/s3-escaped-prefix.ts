interface Location<Bucket> {
  readonly location: string;
  open(): Promise<Bucket>;
  readonly openEscaped: (() => Promise<Bucket>) | undefined;
}

/**
 * Opens a bucket for backups. Builds of 0.1 stored those for `s3://bucket/a b` below `a%20b`. While only that
 * prefix has objects, it stays in use, so that the address still finds its backups.
 *
 * @throws {BlobStoreError}
 */
export async function openWhereBackupsAre<Bucket extends { readonly location: string }>(
  unopened: Location<Bucket>,
  hasObjects: (open: () => Promise<Bucket>) => Promise<boolean>,
  warn?: (text: string) => void,
): Promise<Bucket> {
  const { location: place, openEscaped } = unopened;
  if (openEscaped === undefined || !(await hasObjects(openEscaped))) return await unopened.open();
  if (await hasObjects(() => unopened.open())) {
    warn?.(
      `${place} is used, but its escaped form has objects too. To read these, write a space as %2520 in the address`,
    );
    return await unopened.open();
  }
  const escaped = await openEscaped();
  warn?.(
    `${escaped.location} is used in place of ${place}, because it has the objects. Move them to end this warning`,
  );
  return escaped;
}

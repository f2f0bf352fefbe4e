import { ListObjectsV2Command } from "@aws-sdk/client-s3";
import { isForbidden, type S3Bucket, type S3BucketLocation } from "./s3-bucket";

/**
 * Opens a bucket for backups. Builds of 0.1 stored those for `s3://bucket/a b` below `a%20b`. While only that prefix has objects, it stays
 * in use, so that the address still finds its backups.
 *
 * @throws {BlobStoreError}
 */
export async function openWhereBackupsAre(
  location: S3BucketLocation,
  warn?: (text: string) => void,
): Promise<S3Bucket> {
  const { place, openEscaped } = location;
  if (openEscaped === undefined || !(await hasObjects(openEscaped))) return await location.open();
  if (await hasObjects(() => location.open())) {
    warn?.(
      `${place} is used, but its escaped form has objects too. To read these, write a space as %2520 in the address`,
    );
    return await location.open();
  }
  const escaped = await openEscaped();
  warn?.(
    `${escaped.place} is used in place of ${place}, because it has the objects. Move them to end this warning`,
  );
  return escaped;
}

async function hasObjects(open: () => Promise<S3Bucket>): Promise<boolean> {
  try {
    await using bucket = await open();
    const { Bucket, Key: Prefix } = bucket.object("");
    const { Contents = [], IsTruncated = false } = await bucket.send(
      new ListObjectsV2Command({ Bucket, Prefix }),
    );
    // Consoles mark a folder by an empty object.
    return IsTruncated || Contents.some(({ Key = "" }) => !Key.endsWith("/"));
  } catch (error) {
    // A user may have rights for only one of the two prefixes.
    if (isForbidden(error)) return false;
    throw error;
  }
}

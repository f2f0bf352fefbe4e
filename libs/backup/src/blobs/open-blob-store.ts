import { fileURLToPath } from "node:url";
import type { BlobStore } from "./blob-store";
import { DirectoryBlobStore } from "./directory-blob-store";
import { BlobStoreError } from "./errors";

/**
 * Opens a store by its address: a path, `file:///path`, or `s3://bucket/prefix?endpoint=https://host:port&region=…` with the
 * credentials of the AWS tools.
 *
 * @param options With `create` a missing directory is made. Otherwise it is an error, so that a mistyped address is noticed.
 * @throws {BlobStoreError} There is no such store.
 */
export async function openBlobStore(
  address: string,
  { create = false }: { readonly create?: boolean } = {},
): Promise<BlobStore> {
  const openDirectory = (path: string): Promise<BlobStore> =>
    create ? DirectoryBlobStore.open(path) : DirectoryBlobStore.openExisting(path);
  if (!/^[a-z0-9]+:\/\//i.test(address)) return await openDirectory(address);
  const url = URL.parse(address);
  if (url?.protocol === "file:" && url.host === "") return await openDirectory(fileURLToPath(url));
  if (url?.protocol !== "s3:")
    throw new BlobStoreError(address, "it is none of a path, file:///path and s3://bucket/prefix");
  // eslint-disable-next-line @typescript-eslint/no-require-imports -- only those who use S3 wait for the SDK to load
  const { S3BlobStore } = require("./s3-blob-store") as typeof import("./s3-blob-store");
  return await S3BlobStore.open(url);
}

import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import type { BlobStore, UnopenedBlobStore } from "./blob-store";
import { DirectoryBlobStore } from "./directory-blob-store";
import { BlobStoreError } from "./errors";

interface OpenOptions {
  /**
   * If true, a missing directory is created by the first write. If false, a missing directory is an error, so
   * that a mistyped address is noticed.
   */
  readonly create?: boolean;
  /** Called for each setting that is ignored. */
  readonly warn?: (text: string) => void;
}

/**
 * Opens a store by its address: a path, `file:///path`, or
 * `s3://bucket/prefix?endpoint=https://host:port&region=…` with the credentials of the AWS tools.
 *
 * @throws {BlobStoreError} There is no such store.
 */
export async function openBlobStore(address: string, options: OpenOptions = {}): Promise<BlobStore> {
  return await (await locateBlobStore(address, options)).open();
}

/**
 * Parses a store address as {@link openBlobStore} does, but sends no request to the store.
 *
 * @throws {BlobStoreError} The address is invalid.
 */
export async function locateBlobStore(
  address: string,
  { create = false, warn }: OpenOptions = {},
): Promise<UnopenedBlobStore> {
  const locateDirectoryStore = (path: string): UnopenedBlobStore => ({
    location: resolve(path),
    address: resolve(path),
    open: () => (create ? DirectoryBlobStore.open(path) : DirectoryBlobStore.openExisting(path)),
  });
  if (!/^[a-z0-9]+:\/\//i.test(address)) return locateDirectoryStore(address);
  const url = URL.parse(address);
  if (url?.protocol === "file:" && url.host === "") return locateDirectoryStore(fileURLToPath(url));
  if (url?.protocol !== "s3:")
    throw new BlobStoreError(address, "it is none of a path, file:///path and s3://bucket/prefix");
  // The SDK is imported lazily, so that only processes that use S3 wait for it to load.
  const { S3BlobStore } = await import("./s3-blob-store.js");
  return await S3BlobStore.locate(url, {}, warn);
}

/** Lazily loads the S3 client code, for callers that use a bucket but store no blobs in it. */
export function loadS3Bucket(): Promise<typeof import("./s3-bucket.js")> {
  return import("./s3-bucket.js");
}

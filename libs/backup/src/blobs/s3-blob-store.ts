import type { Readable } from "node:stream";
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListMultipartUploadsCommand,
  ListObjectsV2Command,
  ListPartsCommand,
  PutObjectCommand,
  UploadPartCommand,
  type CompletedPart,
} from "@aws-sdk/client-s3";
import {
  checkBlobName,
  checkBlobPrefix,
  isBlobName,
  type BlobInfo,
  type BlobStore,
  type UnopenedBlobStore,
  type ListHints,
  type WriteOptions,
} from "./blob-store";
import { BlobExistsError, BlobMissingError, BlobStoreError, BlobUnreadableError } from "./errors";
import { hasObjects, bodyWithMd5, hasCode, S3Bucket, type Failure, type S3Limits } from "./s3-bucket";
import { openWhereBackupsAre } from "../migrations/s3-escaped-prefix";
import { isObjectSpecificError } from "./s3-refusals";

/**
 * The size of one part of a multipart upload. A part is held in memory. S3 allows 10,000 parts, so a blob has
 * at most 156 GiB.
 */
export const UPLOAD_PART_BYTES = 16 * 1024 * 1024;
const UPLOAD_PARTS_MAX = 10_000;
/** The error codes of servers that can't list unfinished uploads. */
const UNSUPPORTED_CODES = ["NotImplemented", "MethodNotAllowed"];
/**
 * The error codes for deleting a missing object. Amazon S3 reports success in that case, but Google and other
 * providers respond with 404.
 */
const NO_SUCH_OBJECT_CODES = ["NoSuchKey", "NotFound"];
/** An object of these storage classes can be read only after a request to restore it. */
const ARCHIVE_CLASSES: readonly unknown[] = ["GLACIER", "DEEP_ARCHIVE"];

/** Stores blobs as objects of a bucket, on S3 or a compatible server. */
export class S3BlobStore implements BlobStore {
  readonly location: string;

  private constructor(private readonly bucket: S3Bucket) {
    this.location = bucket.location;
  }

  /**
   * @throws {BlobStoreError} The address is wrong, there is no such bucket, or the credentials don't allow
   *   its use.
   */
  static async open(address: URL, limits: Partial<S3Limits> = {}): Promise<BlobStore> {
    return await (await S3BlobStore.locate(address, limits)).open();
  }

  /** @throws {BlobStoreError} The address is wrong. */
  static async locate(
    address: URL,
    limits: Partial<S3Limits> = {},
    warn?: (text: string) => void,
  ): Promise<UnopenedBlobStore> {
    const unopenedBucket = await S3Bucket.locate(address, limits, warn);
    return {
      location: unopenedBucket.location,
      address: unopenedBucket.address,
      get retryReason() {
        return unopenedBucket.retryReason;
      },
      open: async () => new S3BlobStore(await openWhereBackupsAre(unopenedBucket, hasObjects, warn)),
    };
  }

  get retryReason(): string | undefined {
    return this.bucket.retryTracker.lastReason;
  }

  /**
   * Writes a blob. The existence check and the upload are two separate requests. That is safe, because only
   * this process writes blobs with these names.
   */
  async write(
    name: string,
    content: AsyncIterable<Uint8Array>,
    { isUrgent = false }: WriteOptions = {},
  ): Promise<BlobInfo> {
    checkBlobName(name);
    if (!isUrgent && (await this.#stat(name)) !== undefined) throw new BlobExistsError(name);
    const parts = splitIntoParts(content);
    const firstPart = await parts.next();
    const firstPartContent = firstPart.done === true ? Buffer.alloc(0) : firstPart.value;
    const secondPart = await parts.next();
    if (secondPart.done === true) {
      const putCommand = new PutObjectCommand({
        ...this.bucket.objectParams(name),
        ...bodyWithMd5(firstPartContent),
      });
      if (isUrgent) {
        await this.bucket.sendHedged(putCommand, firstPartContent.length);
        return { name, bytes: firstPartContent.length, modifiedAt: Date.now() };
      }
      await this.bucket.send(putCommand);
    } else await this.#uploadMultipart(name, [firstPartContent, secondPart.value], parts);
    const info = await this.#stat(name);
    if (info === undefined) throw new BlobStoreError(this.location, `${name} is missing after it was stored`);
    return info;
  }

  /** Reads a blob. If the connection breaks, the remaining bytes are requested with a new range request. */
  async *read(name: string): AsyncGenerator<Uint8Array> {
    checkBlobName(name);
    let offset = 0;
    let blobSize = Infinity;
    let consecutiveFailures = 0;
    using retryStatus = this.bucket.retryTracker.trackRequest();
    while (offset < blobSize) {
      const command = new GetObjectCommand({
        ...this.bucket.objectParams(name),
        ...(offset > 0 && { Range: `bytes=${offset}-` }),
      });
      const { Body, ContentLength, $metadata } = await this.bucket
        .send(command)
        .catch(async (error: unknown) => {
          throw await this.#toReadError(name, error as BlobStoreError);
        });
      const stream = Body as Readable;
      if (offset === 0) blobSize = ContentLength ?? Infinity;
      else if ($metadata.httpStatusCode !== 206) {
        stream.destroy();
        throw new BlobStoreError(this.location, "the server can't continue a transfer that was interrupted");
      }
      try {
        for await (const chunk of stream as AsyncIterable<Buffer>) {
          offset += chunk.length;
          consecutiveFailures = 0;
          retryStatus.clear();
          yield chunk;
        }
        return;
      } catch (error) {
        if (offset < blobSize)
          await this.bucket.awaitRetry(error as Failure, (consecutiveFailures += 1), { retryStatus });
      }
    }
  }

  async *list(
    prefix: string,
    _onSkipped?: unknown,
    { startAfter, onDirectory }: ListHints = {},
  ): AsyncGenerator<BlobInfo> {
    checkBlobPrefix(prefix);
    const { Bucket, Key: Prefix } = this.bucket.objectParams(prefix);
    const listOptions = {
      ...(startAfter !== undefined && { StartAfter: this.bucket.objectParams(startAfter).Key }),
      ...(onDirectory && { Delimiter: "/" }),
    };
    const usedContinuationTokens = new Set<string>();
    for (let continuationToken: string | undefined; ;) {
      const page = await this.bucket.send(
        new ListObjectsV2Command({ Bucket, Prefix, ...listOptions, ContinuationToken: continuationToken }),
      );
      for (const directory of page.CommonPrefixes ?? [])
        if (directory.Prefix?.startsWith(Prefix) === true)
          onDirectory?.(this.#keyToBlobName(directory.Prefix).slice(0, -1));
      for (const { Key, Size = 0, LastModified, StorageClass } of page.Contents ?? []) {
        if (Key?.startsWith(Prefix) !== true || LastModified === undefined) continue;
        const blob = { name: this.#keyToBlobName(Key), bytes: Size, modifiedAt: LastModified.getTime() };
        if (!isBlobName(blob.name)) continue;
        yield ARCHIVE_CLASSES.includes(StorageClass) ? { ...blob, mayBeUnreadable: true } : blob;
      }
      if (page.IsTruncated !== true) return;
      continuationToken = page.NextContinuationToken;
      // An incomplete listing must be an error. The remaining pages hold the newest backups, and without them
      // a restore would choose an old backup.
      if (!continuationToken || usedContinuationTokens.has(continuationToken))
        throw new BlobStoreError(
          this.location,
          "the server truncates a listing, and gives no new continuation token",
        );
      usedContinuationTokens.add(continuationToken);
    }
  }

  async delete(name: string): Promise<void> {
    checkBlobName(name);
    await this.bucket
      .send(new DeleteObjectCommand(this.bucket.objectParams(name)))
      .catch((error: unknown) => {
        if (!hasCode(error, NO_SUCH_OBJECT_CODES)) throw error;
      });
  }

  async sweep(ageMs: number, directory: string, isOwn: (name: string) => boolean): Promise<number> {
    const { Bucket, Key: Prefix } = this.bucket.objectParams(`${directory}/`);
    let abortedUploadCount = 0;
    let KeyMarker: string | undefined, UploadIdMarker: string | undefined;
    try {
      for (;;) {
        const page = await this.bucket.send(
          new ListMultipartUploadsCommand({ Bucket, Prefix, KeyMarker, UploadIdMarker }),
        );
        for (const { Key, UploadId, Initiated } of page.Uploads ?? []) {
          // A bucket may have uploads of other applications, and not every server filters them by prefix.
          if (Key?.startsWith(Prefix) !== true || !isOwn(this.#keyToBlobName(Key))) continue;
          const upload = { Bucket, Key, UploadId };
          // SeaweedFS doesn't report when an upload began, so the time of the upload's last part is used
          // instead. An upload without parts is left alone, because it may still be in progress.
          const uploadTime =
            Initiated ?? (await this.bucket.send(new ListPartsCommand(upload))).Parts?.at(-1)?.LastModified;
          if (uploadTime === undefined || Date.now() - uploadTime.getTime() < ageMs) continue;
          await this.bucket.send(new AbortMultipartUploadCommand(upload));
          abortedUploadCount += 1;
        }
        if (page.IsTruncated !== true || !page.NextKeyMarker || page.NextKeyMarker === KeyMarker)
          return abortedUploadCount;
        KeyMarker = page.NextKeyMarker;
        UploadIdMarker = page.NextUploadIdMarker;
      }
    } catch (error) {
      if (hasCode(error, UNSUPPORTED_CODES)) return abortedUploadCount;
      throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.bucket[Symbol.asyncDispose]();
  }

  #keyToBlobName(key: string): string {
    return key.slice(this.bucket.objectParams("").Key.length);
  }

  async #toReadError(name: string, error: BlobStoreError): Promise<Error> {
    if (await this.bucket.isMissingObjectError(error, name)) return new BlobMissingError(name);
    if (!isObjectSpecificError(error)) return error;
    return new BlobUnreadableError(this.location, name, this.bucket.describeError(error), error.cause);
  }

  async #uploadMultipart(
    name: string,
    firstParts: readonly Buffer[],
    remainingParts: AsyncIterable<Buffer>,
  ): Promise<void> {
    const { UploadId } = await this.bucket.send(
      new CreateMultipartUploadCommand(this.bucket.objectParams(name)),
    );
    const upload = { ...this.bucket.objectParams(name), UploadId };
    const Parts: CompletedPart[] = [];
    let uploadedBytes = 0;
    const uploadPart = async (part: Buffer): Promise<void> => {
      const PartNumber = Parts.length + 1;
      if (PartNumber > UPLOAD_PARTS_MAX)
        throw new BlobStoreError(this.location, `${name} is larger than a blob can be here`);
      const { ETag } = await this.bucket.send(
        new UploadPartCommand({ ...upload, PartNumber, ...bodyWithMd5(part) }),
      );
      Parts.push({ PartNumber, ETag });
      uploadedBytes += part.length;
    };
    try {
      for (const part of firstParts) await uploadPart(part);
      for await (const part of remainingParts) await uploadPart(part);
      await this.bucket
        .send(new CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } }))
        .catch(async (error: unknown) => {
          // The request that completes the upload may succeed while its response is lost. The retry then
          // fails, because the upload no longer exists. The blob didn't exist before, so a blob of the right
          // size proves that the upload succeeded.
          if ((await this.#stat(name))?.bytes !== uploadedBytes) throw error;
        });
    } catch (error) {
      // A failure of the abort is ignored, so that the original error is thrown. `sweep` aborts the upload
      // later.
      await this.bucket.send(new AbortMultipartUploadCommand(upload), 1).catch(() => undefined);
      throw error;
    }
  }

  async #stat(name: string): Promise<BlobInfo | undefined> {
    try {
      const { ContentLength = 0, LastModified } = await this.bucket.send(
        new HeadObjectCommand(this.bucket.objectParams(name)),
      );
      return { name, bytes: ContentLength, modifiedAt: LastModified?.getTime() ?? Date.now() };
    } catch (error) {
      if (await this.bucket.isMissingObjectError(error, name)) return undefined;
      throw error;
    }
  }
}

/** Divides `content` into parts of the size for multipart uploads. The last part may be smaller. */
async function* splitIntoParts(content: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  let buffersOfPart: Uint8Array[] = [];
  let bytesInPart = 0;
  for await (const chunk of content) {
    for (let offset = 0; offset < chunk.length;) {
      const slice = chunk.subarray(offset, offset + UPLOAD_PART_BYTES - bytesInPart);
      buffersOfPart.push(slice);
      bytesInPart += slice.length;
      offset += slice.length;
      if (bytesInPart < UPLOAD_PART_BYTES) continue;
      yield Buffer.concat(buffersOfPart, bytesInPart);
      buffersOfPart = [];
      bytesInPart = 0;
    }
  }
  if (bytesInPart > 0) yield Buffer.concat(buffersOfPart, bytesInPart);
}

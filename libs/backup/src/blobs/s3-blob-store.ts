import { createHash } from "node:crypto";
import { STATUS_CODES } from "node:http";
import type { Readable } from "node:stream";
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadBucketCommand,
  HeadObjectCommand,
  ListMultipartUploadsCommand,
  ListObjectsV2Command,
  ListPartsCommand,
  PutObjectCommand,
  S3Client,
  UploadPartCommand,
  type $Command,
  type CompletedPart,
  type S3ClientResolvedConfig,
  type S3ServiceException,
  type ServiceInputTypes,
  type ServiceOutputTypes,
} from "@aws-sdk/client-s3";
import { messageOf, startTimer, backOffMs } from "@quorate/base";
import { isThrottlingError, isTransientError } from "@smithy/core/retry";
import {
  checkBlobName,
  checkBlobPrefix,
  type BlobInfo,
  type BlobStore,
  type BlobStoreLocation,
} from "./blob-store";
import { BlobExistsError, BlobMissingError, BlobStoreError } from "./errors";
import { s3Place, type S3Place } from "./s3-place";

export interface S3Limits {
  /** A request is aborted if nothing moves for this time, in milliseconds. A slow transfer may take as long as it wants. */
  readonly idleMs: number;
  /** The same while a server combines the parts of a blob, which may take minutes without any traffic. */
  readonly combineIdleMs: number;
  /** The pause after the first failure, in milliseconds. Each further one is up to twice as long. */
  readonly firstPauseMs: number;
}

const LIMITS: S3Limits = { idleMs: 30_000, combineIdleMs: 300_000, firstPauseMs: 250 };
/** With so many attempts, requests survive a server that is away for about a minute. */
const ATTEMPTS_MAX = 10;
const PAUSE_MS_MAX = 20_000;
/** Attempts to open a store: whoever mistyped an address wants to know soon. */
const OPEN_ATTEMPTS_MAX = 3;

/** The size of a part, which is held in memory. S3 allows 10,000 parts, so a blob has at most 156 GiB. */
export const PART_BYTES = 16 * 1024 * 1024;
const PARTS_MAX = 10_000;
/** The error codes of servers that can't list unfinished uploads. */
const NOT_OFFERED = ["NotImplemented", "MethodNotAllowed"];
const MISSING = ["NoSuchKey", "NoSuchBucket", "NotFound"];
/** Failures that pass, beside those that the SDK knows: statuses of proxies, damaged transfers and broken connections. */
const TEMPORARY: readonly unknown[] = [
  ...[408, 425, 499, 509, 520, 521, 522, 523, 524, "BadDigest", "IncompleteBody"],
  ...["ECONNABORTED", "ENETDOWN", "ERR_PROXY_TUNNEL", "ERR_STREAM_PREMATURE_CLOSE"],
];

type Command<In extends ServiceInputTypes, Out extends ServiceOutputTypes> = $Command<
  In,
  Out,
  S3ClientResolvedConfig,
  ServiceInputTypes,
  ServiceOutputTypes
>;
/** What the SDK throws: an answer of the server, or an error of the connection. */
type Failure = S3ServiceException & { readonly code?: string; readonly cause?: Error };

/** Stores blobs as objects of a bucket, on S3 or a compatible server. */
export class S3BlobStore implements BlobStore {
  readonly place: string;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #client: S3Client;
  /** Has the longer idle limit. The SDK can't set one for a single request. */
  readonly #combiningClient: S3Client;
  readonly #closed = new AbortController();

  private constructor(
    place: S3Place,
    private readonly limits: S3Limits,
  ) {
    this.place = textOf(place);
    this.#bucket = place.bucket;
    this.#prefix = place.prefix;
    this.#client = clientOf(place, limits.idleMs);
    this.#combiningClient = clientOf(place, limits.combineIdleMs);
  }

  /** @throws {BlobStoreError} The address is wrong, there is no such bucket, or the credentials don't allow its use. */
  static async open(address: URL, limits: Partial<S3Limits> = {}): Promise<BlobStore> {
    return await (await S3BlobStore.locate(address, limits)).open();
  }

  /** @throws {BlobStoreError} The address is wrong. */
  static async locate(
    address: URL,
    limits: Partial<S3Limits> = {},
    warn: (text: string) => void = () => undefined,
  ): Promise<BlobStoreLocation> {
    const place = await s3Place(address, warn);
    return {
      place: textOf(place),
      address: addressOf(place),
      open: () => S3BlobStore.#openOrFallBack(place, { ...LIMITS, ...limits }, warn),
    };
  }

  /** If both ways fail, the error is that of the way which the settings ask for. */
  static async #openOrFallBack(
    place: S3Place,
    limits: S3Limits,
    warn: (text: string) => void,
  ): Promise<S3BlobStore> {
    try {
      return await S3BlobStore.#openAt(place, limits);
    } catch (error) {
      const { endpoint, connections, fallback } = place;
      const store = fallback && (await S3BlobStore.#openAt(fallback, limits).catch(() => undefined));
      if (store === undefined) throw error;
      const dropped = [
        ...(connections.httpAgent.proxyEnv === undefined ? [] : ["a proxy (see NO_PROXY)"]),
        ...(endpoint === fallback?.endpoint ? [] : ["the path of its endpoint"]),
      ];
      warn(
        `S3 is used without ${dropped.join(" and without ")}, because only that works. ${messageOf(error)}`,
      );
      return store;
    }
  }

  /** S3 names the region of a bucket if a request came to another one. The SDK would follow that anew for each request. */
  static async #openAt(place: S3Place, limits: S3Limits, mayMove = true): Promise<S3BlobStore> {
    const store = new S3BlobStore(place, limits);
    try {
      await store.#checkBucket();
      return store;
    } catch (error) {
      await store[Symbol.asyncDispose]();
      if (hasCode(error, MISSING)) throw new BlobStoreError(store.place, "there is no such bucket");
      const region = ((error as Error).cause as Failure).$response?.headers["x-amz-bucket-region"];
      if (!mayMove || !region || region === place.region) throw error;
      return await S3BlobStore.#openAt({ ...place, region }, limits, false);
    }
  }

  /** `HeadBucket` needs the permission to list the whole bucket, and a user may have it only for the prefix. */
  async #checkBucket(): Promise<void> {
    const { Bucket, Key: Prefix } = this.#object("");
    try {
      await this.#send(new HeadBucketCommand({ Bucket }), OPEN_ATTEMPTS_MAX);
    } catch (error) {
      if (!isForbidden(error)) throw error;
      await this.#send(new ListObjectsV2Command({ Bucket, Prefix, MaxKeys: 1 }), OPEN_ATTEMPTS_MAX);
    }
  }

  /** S3 can't check and create a blob in one step. Only this process uses these names, so that is safe. */
  async write(name: string, content: AsyncIterable<Uint8Array>): Promise<BlobInfo> {
    checkBlobName(name);
    if ((await this.#stat(name)) !== undefined) throw new BlobExistsError(name);
    const parts = inParts(content);
    const begin = await parts.next();
    const first = begin.done === true ? Buffer.alloc(0) : begin.value;
    const second = await parts.next();
    if (second.done === true)
      await this.#send(new PutObjectCommand({ ...this.#object(name), ...bodyOf(first) }));
    else await this.#upload(name, [first, second.value], parts);
    const info = await this.#stat(name);
    if (info === undefined) throw new BlobStoreError(this.place, `${name} is missing after it was stored`);
    return info;
  }

  /** If the connection breaks, the rest is read with another one. */
  async *read(name: string): AsyncGenerator<Uint8Array> {
    checkBlobName(name);
    let [at, size, failures] = [0, Infinity, 0];
    while (at < size) {
      const command = new GetObjectCommand({
        ...this.#object(name),
        ...(at > 0 && { Range: `bytes=${at}-` }),
      });
      const { Body, ContentLength, $metadata } = await this.#send(command).catch(async (error: unknown) => {
        throw (await this.#meansMissing(error, name)) ? new BlobMissingError(name) : error;
      });
      const stream = Body as Readable;
      if (at === 0) size = ContentLength ?? Infinity;
      else if ($metadata.httpStatusCode !== 206) {
        stream.destroy();
        throw new BlobStoreError(this.place, "the server can't continue a transfer that was interrupted");
      }
      try {
        for await (const piece of stream as AsyncIterable<Buffer>) {
          at += piece.length;
          failures = 0;
          yield piece;
        }
        return;
      } catch (error) {
        if (at < size) await this.#awaitRetry(error as Failure, (failures += 1));
      }
    }
  }

  async *list(prefix: string): AsyncGenerator<BlobInfo> {
    checkBlobPrefix(prefix);
    const { Bucket, Key: Prefix } = this.#object(prefix);
    let token: string | undefined;
    do {
      const page = await this.#send(new ListObjectsV2Command({ Bucket, Prefix, ContinuationToken: token }));
      for (const { Key, Size = 0, LastModified } of page.Contents ?? []) {
        if (Key?.startsWith(Prefix) !== true || LastModified === undefined) continue;
        yield { name: Key.slice(this.#prefix.length), bytes: Size, modifiedAt: LastModified.getTime() };
      }
      token = page.IsTruncated === true ? page.NextContinuationToken : undefined;
    } while (token);
  }

  async delete(name: string): Promise<void> {
    checkBlobName(name);
    await this.#send(new DeleteObjectCommand(this.#object(name)));
  }

  async sweep(ageMs: number, folder: string, isOwn: (name: string) => boolean): Promise<number> {
    const { Bucket, Key: Prefix } = this.#object(`${folder}/`);
    let swept = 0;
    let KeyMarker: string | undefined, UploadIdMarker: string | undefined;
    try {
      for (;;) {
        const page = await this.#send(
          new ListMultipartUploadsCommand({ Bucket, Prefix, KeyMarker, UploadIdMarker }),
        );
        for (const { Key, UploadId, Initiated } of page.Uploads ?? []) {
          // A bucket may have uploads of other applications, and not every server filters them by prefix.
          if (Key?.startsWith(Prefix) !== true || !isOwn(Key.slice(this.#prefix.length))) continue;
          const upload = { Bucket, Key, UploadId };
          // SeaweedFS doesn't return when an upload began. An upload without parts may still get some.
          const since =
            Initiated ?? (await this.#send(new ListPartsCommand(upload))).Parts?.at(-1)?.LastModified;
          if (since === undefined || Date.now() - since.getTime() < ageMs) continue;
          await this.#send(new AbortMultipartUploadCommand(upload));
          swept += 1;
        }
        if (page.IsTruncated !== true || page.NextKeyMarker === KeyMarker) return swept;
        [KeyMarker, UploadIdMarker] = [page.NextKeyMarker, page.NextUploadIdMarker];
      }
    } catch (error) {
      if (hasCode(error, NOT_OFFERED)) return swept;
      throw error;
    }
  }

  /** Ends all requests at once. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed.abort(new Error("the store was closed"));
    this.#client.destroy();
    this.#combiningClient.destroy();
  }

  async #upload(name: string, begun: readonly Buffer[], rest: AsyncIterable<Buffer>): Promise<void> {
    const { UploadId } = await this.#send(new CreateMultipartUploadCommand(this.#object(name)));
    const upload = { ...this.#object(name), UploadId };
    const Parts: CompletedPart[] = [];
    let bytes = 0;
    const add = async (part: Buffer): Promise<void> => {
      const PartNumber = Parts.length + 1;
      if (PartNumber > PARTS_MAX)
        throw new BlobStoreError(this.place, `${name} is larger than a blob can be here`);
      const { ETag } = await this.#send(new UploadPartCommand({ ...upload, PartNumber, ...bodyOf(part) }));
      Parts.push({ PartNumber, ETag });
      bytes += part.length;
    };
    try {
      for (const part of begun) await add(part);
      for await (const part of rest) await add(part);
      await this.#send(new CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } })).catch(
        async (error: unknown) => {
          // If the answer to a successful attempt was lost, the next one finds no upload. There was no such blob before.
          if ((await this.#stat(name))?.bytes !== bytes) throw error;
        },
      );
    } catch (error) {
      // The first error matters. An upload that can't be aborted now is swept later.
      await this.#send(new AbortMultipartUploadCommand(upload), 1).catch(() => undefined);
      throw error;
    }
  }

  async #stat(name: string): Promise<BlobInfo | undefined> {
    try {
      const { ContentLength = 0, LastModified } = await this.#send(new HeadObjectCommand(this.#object(name)));
      return { name, bytes: ContentLength, modifiedAt: LastModified?.getTime() ?? Date.now() };
    } catch (error) {
      if (await this.#meansMissing(error, name)) return undefined;
      throw error;
    }
  }

  /** For a missing object S3 answers 403, not 404, if the user may not list the whole bucket. A list of its name tells which it is. */
  async #meansMissing(error: unknown, name: string): Promise<boolean> {
    if (!isForbidden(error)) return hasCode(error, MISSING);
    const { Bucket, Key } = this.#object(name);
    const { Contents } = await this.#send(new ListObjectsV2Command({ Bucket, Prefix: Key, MaxKeys: 1 }));
    return Contents?.[0]?.Key !== Key;
  }

  #object(name: string): { Bucket: string; Key: string } {
    return { Bucket: this.#bucket, Key: `${this.#prefix}${name}` };
  }

  /** Sends a request, and repeats it after temporary failures. @throws {BlobStoreError} Its cause is the error of the SDK. */
  async #send<In extends ServiceInputTypes, Out extends ServiceOutputTypes>(
    command: Command<In, Out>,
    attemptsMax = ATTEMPTS_MAX,
  ): Promise<Out> {
    const isCombining = (command as unknown) instanceof CompleteMultipartUploadCommand;
    const client = isCombining ? this.#combiningClient : this.#client;
    const idleMs = isCombining ? this.limits.combineIdleMs : this.limits.idleMs;
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await client.send(command, { abortSignal: this.#closed.signal });
      } catch (error) {
        await this.#awaitRetry(error as Failure, attempt, attemptsMax, idleMs);
      }
    }
  }

  /** Pauses after a failure. @throws {BlobStoreError} There is to be no further attempt. */
  async #awaitRetry(
    failure: Failure,
    attempt: number,
    attemptsMax = ATTEMPTS_MAX,
    idleMs = this.limits.idleMs,
  ): Promise<void> {
    const { signal } = this.#closed;
    if (attempt < attemptsMax && isTemporary(failure) && !signal.aborted) {
      const longest = backOffMs({ firstMs: this.limits.firstPauseMs, maxMs: PAUSE_MS_MAX }, attempt);
      // Random, so that clients that failed together don't come back together.
      await pauseUnlessAborted(longest * (0.5 + Math.random() / 2), signal);
      if (!signal.aborted) return;
    }
    throw new BlobStoreError(this.place, reasonOf(failure, idleMs), failure);
  }
}

function textOf({ bucket, prefix, endpoint }: S3Place): string {
  return `s3://${bucket}/${prefix} at ${endpoint === undefined ? "s3.amazonaws.com" : new URL(endpoint).hostname}`;
}

function addressOf({ bucket, prefix, endpoint = "https://s3.amazonaws.com", region }: S3Place): string {
  // Colons and slashes need no escape in a query, and messages show this address.
  const query = new URLSearchParams({ endpoint, region }).toString().replace(/%3A|%2F/g, decodeURIComponent);
  return `s3://${bucket}/${prefix}?${query}`;
}

function pauseUnlessAborted(delayMs: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = startTimer(delayMs, end);
    signal.addEventListener("abort", end);
  });
}

function clientOf({ endpoint, region, credentials, connections }: S3Place, idleMs: number): S3Client {
  return new S3Client({
    region,
    credentials,
    ignoreConfiguredEndpointUrls: true, // the place has them already
    // The SDK refuses another endpoint if a profile asks for Amazon's special ones.
    ...(endpoint !== undefined && {
      endpoint,
      forcePathStyle: true,
      useDualstackEndpoint: false,
      useFipsEndpoint: false,
    }),
    requestHandler: {
      connectionTimeout: idleMs,
      socketTimeout: idleMs,
      httpAgent: connections.httpAgent,
      // Only the agent can close a connection on which a proxy never opens the tunnel.
      httpsAgent: { ...connections.httpsAgent, timeout: idleMs },
    },
    // The store repeats requests itself: the SDK doesn't continue a broken read, and stops repeating after a long outage.
    maxAttempts: 1,
    // Many compatible servers refuse the SDK's own checksums, and some proxies never answer `Expect`.
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    expectContinueHeader: false,
  });
}

/** Buckets with Object Lock take nothing without a checksum. */
function bodyOf(content: Buffer): { Body: Buffer; ContentMD5: string } {
  return { Body: content, ContentMD5: createHash("md5").update(content).digest("base64") };
}

/** True if `error` is a `BlobStoreError` for an answer with one of these codes. */
function hasCode(error: unknown, codes: readonly unknown[]): boolean {
  return codes.includes(((error as Error).cause as Failure | undefined)?.name);
}

function isForbidden(error: unknown): boolean {
  return ((error as Error).cause as Failure | undefined)?.$response?.statusCode === 403;
}

function isTemporary(failure: Failure): boolean {
  const signs = [failure.name, failure.code, failure.$response?.statusCode];
  return (
    isTransientError(failure) || isThrottlingError(failure) || signs.some((sign) => TEMPORARY.includes(sign))
  );
}

function reasonOf({ name, code, message, $response, $fault }: Failure, idleMs: number): string {
  if (code !== undefined) return `${code}: ${message}`;
  if (name === "TimeoutError") return `nothing moved for ${idleMs / 1000} s`;
  if (name === "CredentialsProviderError")
    return `AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set, and no profile, web identity or container gives credentials (${message}). AWS_EC2_METADATA_DISABLED=false allows the role of an EC2 machine`;
  if ($response === undefined) return message;
  const status =
    `the server answers ${$response.statusCode} ${STATUS_CODES[$response.statusCode] ?? ""}`.trimEnd();
  // An answer without a body has no code, and the SDK makes one up.
  return $fault === undefined || /^(?:Unknown|\d+)$/.test(name) ? status : `${status}, ${name}: ${message}`;
}

/** Divides `content` into parts of {@link PART_BYTES}. The last one may be smaller. */
async function* inParts(content: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  let parts: Uint8Array[] = [];
  let bytes = 0;
  for await (const piece of content) {
    for (let at = 0; at < piece.length;) {
      const taken = piece.subarray(at, at + PART_BYTES - bytes);
      parts.push(taken);
      bytes += taken.length;
      at += taken.length;
      if (bytes < PART_BYTES) continue;
      yield Buffer.concat(parts, bytes);
      parts = [];
      bytes = 0;
    }
  }
  if (bytes > 0) yield Buffer.concat(parts, bytes);
}

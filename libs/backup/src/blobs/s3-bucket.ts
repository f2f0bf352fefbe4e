import { createHash } from "node:crypto";
import { STATUS_CODES } from "node:http";
import {
  CompleteMultipartUploadCommand,
  HeadBucketCommand,
  ListObjectsV2Command,
  S3Client,
  type $Command,
  type S3ClientResolvedConfig,
  type S3ServiceException,
  type ServiceInputTypes,
  type ServiceOutputTypes,
} from "@aws-sdk/client-s3";
import { proxyFor, startTimer, backOffMs } from "@quorate/base";
import { isThrottlingError, isTransientError } from "@smithy/core/retry";
import type { UnopenedBlobStore } from "./blob-store";
import { BlobStoreError } from "./errors";
import { ProxyChoosingHandler } from "./s3-connections";
import { OPEN_BUCKETS } from "./s3-expiries";
import { S3Keys } from "./s3-keys";
import { resolveS3Config, type KeyProvider, type S3Config } from "./s3-config";
import { S3RetryTracker, type RetryStatus } from "./s3-retry-tracker";

export interface S3Limits {
  /**
   * A request is aborted after this many milliseconds without traffic. A slow transfer has no overall time
   * limit.
   */
  readonly idleMs: number;
  /**
   * Replaces `idleMs` for requests that may take minutes without any traffic. Those are the completion of a
   * multipart upload, and a listing for which the server must scan many delete markers.
   */
  readonly slowIdleMs: number;
  /** The backoff after the first failure, in milliseconds. Each further backoff is up to twice as long. */
  readonly firstPauseMs: number;
  /**
   * A small urgent request is hedged (sent a second time) if it has no response after this many milliseconds.
   */
  readonly hedgeMs: number;
}

const DEFAULT_LIMITS: S3Limits = { idleMs: 30_000, slowIdleMs: 600_000, firstPauseMs: 250, hedgeMs: 1500 };
/**
 * A slow request is hedged (sent a second time). This is the extra wait before hedging, per byte of the body,
 * and equals the transfer time at 500 KB/s. Without the wait, the duplicate would slow down a link that is
 * still busy with the original.
 */
const HEDGE_MS_PER_BYTE = 0.002;
/**
 * The maximum number of attempts per request. With exponential backoff, a request survives a server outage of
 * about a minute.
 */
const ATTEMPTS_MAX = 10;
const BACKOFF_MS_MAX = 20_000;
/**
 * The maximum number of attempts to open a store. The number is low, so that a mistyped address is reported
 * soon.
 */
const OPEN_ATTEMPTS_MAX = 3;

const NOT_FOUND_CODES = ["NoSuchKey", "NoSuchBucket", "NotFound"];
/**
 * The codes of transient failures that the SDK doesn't recognize as such: HTTP statuses of proxies, corrupt
 * transfers and broken connections.
 */
const TRANSIENT_CODES: readonly unknown[] = [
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
/** What the SDK throws: a response of the server, or an error of the connection. */
export type Failure = S3ServiceException & { readonly code?: string; readonly cause?: Error };

/** Options for retrying a request. */
export interface S3RetryOptions {
  /** Records why the request is being retried, so that the store can report the reason. */
  readonly retryStatus: RetryStatus;
  readonly attemptsMax?: number;
  /** The idle limit of the request, only for the error message. */
  readonly idleMs?: number;
  /** Cancels the backoff and the retries. By default they are cancelled when the bucket is closed. */
  readonly signal?: AbortSignal;
}

export interface UnopenedS3Bucket extends Omit<UnopenedBlobStore, "open"> {
  /** @throws {BlobStoreError} There is no such bucket, or the credentials don't allow its use. */
  open(): Promise<S3Bucket>;
  /**
   * Opens the bucket with the prefix still percent-encoded, such as `a%20b` for `a b`. `undefined` if the
   * prefix has no escapes.
   */
  readonly openEscaped: (() => Promise<S3Bucket>) | undefined;
}

/** Sends requests for the objects below one prefix of a bucket, on S3 or a compatible server. */
export class S3Bucket implements AsyncDisposable {
  /** The location for messages, without credentials. */
  readonly location: string;
  readonly #bucketName: string;
  readonly #prefix: string;
  readonly #accessKeys: S3Keys;
  readonly #clients: S3ClientPool;
  /**
   * S3 clients with the longer idle timeout, for slow requests. They are separate because the SDK can't set a
   * timeout for a single request.
   */
  readonly #slowRequestClients: S3ClientPool;
  readonly #closeController = new AbortController();

  private constructor(
    config: S3Config,
    private readonly limits: S3Limits,
    /**
     * Tracks the requests that are being retried. All `S3Bucket` objects for one address share the tracker,
     * so that retry reasons can be read while a bucket is still being opened.
     */
    readonly retryTracker: S3RetryTracker,
  ) {
    this.location = describeLocation(config);
    this.#bucketName = config.bucket;
    this.#prefix = config.prefix;
    this.#accessKeys = new S3Keys(config);
    this.#clients = new S3ClientPool(config, limits.idleMs, limits.idleMs);
    this.#slowRequestClients = new S3ClientPool(config, limits.slowIdleMs, limits.idleMs);
  }

  /** @throws {BlobStoreError} The address is wrong. */
  static async locate(
    address: URL,
    limits: Partial<S3Limits> = {},
    warn: (text: string) => void = () => undefined,
  ): Promise<UnopenedS3Bucket> {
    const config = await resolveS3Config(address, warn);
    const configWithEscapedPrefix = { ...config, prefix: config.escapedPrefix };
    const retryTracker = new S3RetryTracker();
    const createOpenFunction = (bucketConfig: S3Config) => (): Promise<S3Bucket> =>
      S3Bucket.#openAt(bucketConfig, { ...DEFAULT_LIMITS, ...limits }, retryTracker);
    return {
      location: describeLocation(config),
      address: formatAddress(config),
      get retryReason() {
        return retryTracker.lastReason;
      },
      open: createOpenFunction(config),
      openEscaped:
        configWithEscapedPrefix.prefix === config.prefix
          ? undefined
          : createOpenFunction(configWithEscapedPrefix),
    };
  }

  /**
   * Opens the bucket. If S3 reports that the bucket is in another region, this switches to that region once.
   * Otherwise the SDK would follow the redirect again for every request.
   */
  static async #openAt(
    config: S3Config,
    limits: S3Limits,
    retryTracker: S3RetryTracker,
    maySwitchRegion = true,
  ): Promise<S3Bucket> {
    const bucket = new S3Bucket(config, limits, retryTracker);
    try {
      await bucket.#checkBucket();
      OPEN_BUCKETS.add(bucket.#accessKeys);
      return bucket;
    } catch (error) {
      await bucket[Symbol.asyncDispose]();
      const advice = connectionHint(config);
      if (hasCode(error, NOT_FOUND_CODES))
        throw new BlobStoreError(bucket.location, `there is no such bucket${advice}`);
      const failure = (error as Error).cause as Failure;
      const region = failure.$response?.headers["x-amz-bucket-region"];
      if (maySwitchRegion && region && region !== config.region)
        return await S3Bucket.#openAt({ ...config, region }, limits, retryTracker, false);
      if (advice === "") throw error;
      throw new BlobStoreError(
        bucket.location,
        `${describeFailure(failure, limits.idleMs)}${advice}`,
        failure,
      );
    }
  }

  /**
   * Checks that the bucket exists and is accessible. `HeadBucket` needs the permission to list the whole
   * bucket. A user may have that permission only for the prefix, so after a 403 the prefix is listed instead.
   */
  async #checkBucket(): Promise<void> {
    const { Bucket, Key: Prefix } = this.objectParams("");
    try {
      await this.send(new HeadBucketCommand({ Bucket }), OPEN_ATTEMPTS_MAX);
    } catch (error) {
      if (!isForbidden(error)) throw error;
      await this.send(new ListObjectsV2Command({ Bucket, Prefix, MaxKeys: 1 }), OPEN_ATTEMPTS_MAX);
    }
  }

  /** Ends all requests at once. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#closeController.abort(new Error("the store was closed"));
    OPEN_BUCKETS.delete(this.#accessKeys);
    this.#clients.destroy();
    this.#slowRequestClients.destroy();
  }

  /**
   * Whether an error means that the object doesn't exist. If the user may not list the whole bucket, S3
   * responds to a missing object with 403, not 404. Listing the object's name then tells the two cases apart.
   */
  async isMissingObjectError(error: unknown, name: string, attemptsMax?: number): Promise<boolean> {
    if (!isForbidden(error)) return hasCode(error, NOT_FOUND_CODES);
    const { Bucket, Key } = this.objectParams(name);
    const { Contents } = await this.send(
      new ListObjectsV2Command({ Bucket, Prefix: Key, MaxKeys: 1 }),
      attemptsMax,
    );
    return Contents?.[0]?.Key !== Key;
  }

  /** Returns the bucket name and object key of a blob, in the form that the SDK's commands take. */
  objectParams(name: string): { Bucket: string; Key: string } {
    return { Bucket: this.#bucketName, Key: `${this.#prefix}${name}` };
  }

  /**
   * Sends a request, and repeats it after temporary failures.
   *
   * @throws {BlobStoreError} Its cause is the error of the SDK.
   */
  async send<In extends ServiceInputTypes, Out extends ServiceOutputTypes>(
    command: Command<In, Out>,
    attemptsMax = ATTEMPTS_MAX,
    signal?: AbortSignal,
  ): Promise<Out> {
    const isSlow = mayBeSlow(command);
    const clients = isSlow ? this.#slowRequestClients : this.#clients;
    const idleMs = isSlow ? this.limits.slowIdleMs : this.limits.idleMs;
    using retryStatus = this.retryTracker.trackRequest();
    const sendOnce = (): Promise<Out> =>
      this.#attempt(clients, command, signal ?? this.#closeController.signal);
    return await this.#withRetries(sendOnce, { retryStatus, attemptsMax, idleMs });
  }

  /**
   * Sends a hedged request, which must be safe to arrive twice. If an attempt has no response for a while, a
   * duplicate is sent in parallel. The first success counts, and the other request is aborted. If one of the
   * two fails, the other is awaited, because a server may refuse one of two concurrent writes to the same
   * key.
   *
   * @param bodyBytes The size of the request's body.
   */
  async sendHedged<In extends ServiceInputTypes, Out extends ServiceOutputTypes>(
    command: Command<In, Out>,
    bodyBytes: number,
  ): Promise<Out> {
    using retryStatus = this.retryTracker.trackRequest();
    const requestAbortController = new AbortController();
    const abort = (): void => requestAbortController.abort(this.#closeController.signal.reason);
    // A listener is added and removed by hand, because `AbortSignal.any` would leak memory on the bucket's
    // long-lived signal with each request.
    this.#closeController.signal.addEventListener("abort", abort);
    if (this.#closeController.signal.aborted) abort();
    const retryOptions: S3RetryOptions = { retryStatus, signal: requestAbortController.signal };
    const sendOnce = (): Promise<Out> => this.#attempt(this.#clients, command, requestAbortController.signal);
    let hedgedRequest: Promise<Out> | undefined;
    try {
      return await new Promise<Out>((resolve, reject) => {
        const sendDuplicate = (): void =>
          void (hedgedRequest ??= this.#withRetries(sendOnce, retryOptions)).then(resolve, () => undefined);
        const attemptWithHedgeTimer = (): Promise<Out> => {
          const timer = startTimer(this.limits.hedgeMs + bodyBytes * HEDGE_MS_PER_BYTE, sendDuplicate);
          return sendOnce().finally(() => timer.cancel());
        };
        const originalRequest = this.#withRetries(attemptWithHedgeTimer, retryOptions);
        // If the original request fails, wait for the duplicate, if one was sent. A successful duplicate
        // resolves this promise itself. Otherwise the original's error is reported.
        originalRequest.then(resolve, () =>
          Promise.allSettled([hedgedRequest])
            .then(() => originalRequest)
            .catch(reject),
        );
      });
    } finally {
      this.#closeController.signal.removeEventListener("abort", abort);
      abort();
    }
  }

  /**
   * Waits for the backoff time after a failed attempt.
   *
   * @throws {BlobStoreError} The request must not be retried.
   */
  async awaitRetry(
    failure: Failure,
    failedAttemptCount: number,
    {
      retryStatus,
      attemptsMax = ATTEMPTS_MAX,
      idleMs = this.limits.idleMs,
      signal = this.#closeController.signal,
    }: S3RetryOptions,
  ): Promise<void> {
    const reason = describeFailure(failure, idleMs);
    if (failedAttemptCount < attemptsMax && isTemporary(failure) && !signal.aborted) {
      retryStatus.recordFailure(reason);
      const longestBackoffMs = backOffMs(
        { firstMs: this.limits.firstPauseMs, maxMs: BACKOFF_MS_MAX },
        failedAttemptCount,
      );
      // Random jitter keeps clients that failed at the same time from retrying at the same time.
      await pauseUnlessAborted(longestBackoffMs * (0.5 + Math.random() / 2), signal);
      if (!signal.aborted) return;
    }
    throw new BlobStoreError(this.location, reason, failure);
  }

  /** Describes why {@link send} failed, without the bucket's location. */
  describeError(error: BlobStoreError): string {
    return describeFailure(error.cause as Failure, this.limits.idleMs);
  }

  async #withRetries<Out>(send: () => Promise<Out>, retryOptions: S3RetryOptions): Promise<Out> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await send();
      } catch (error) {
        await this.awaitRetry(error as Failure, attempt, retryOptions);
      }
    }
  }

  #attempt<In extends ServiceInputTypes, Out extends ServiceOutputTypes>(
    clients: S3ClientPool,
    command: Command<In, Out>,
    abortSignal: AbortSignal,
  ): Promise<Out> {
    return this.#accessKeys.use((keys) => clients.clientFor(keys).send(command, { abortSignal }));
  }
}

/**
 * Whether a request gets the longer idle timeout. A listing that is limited to one key keeps the short
 * timeout. Such a listing scans few delete markers, and it is also used for the witness, whose requests must
 * fail quickly.
 */
function mayBeSlow(command: unknown): boolean {
  if (command instanceof ListObjectsV2Command) return command.input.MaxKeys === undefined;
  return command instanceof CompleteMultipartUploadCommand;
}

function describeLocation({ bucket, prefix, endpoint }: S3Config): string {
  return `s3://${bucket}/${prefix} at ${endpoint === undefined ? "s3.amazonaws.com" : new URL(endpoint).hostname}`;
}

/**
 * Returns a hint for an error message if requests go through a proxy, or if the endpoint URL has a path.
 * Either may cause the error, and the bucket's location in the message shows neither.
 */
function connectionHint({ endpoint, region, connections }: S3Config): string {
  const url = endpoint ?? `https://s3.${region}.amazonaws.com`;
  if (!URL.canParse(url)) return "";
  const { pathname } = new URL(url);
  const isProxied = proxyFor(url, connections.proxies) !== undefined;
  return (
    (isProxied ? ". Requests go through a proxy: to go around it, add the host to NO_PROXY" : "") +
    (pathname === "/" ? "" : `. The endpoint has the path ${pathname}: remove it if the server has none`)
  );
}

function formatAddress({
  bucket,
  escapedPrefix,
  endpoint = "https://s3.amazonaws.com",
  region,
}: S3Config): string {
  // Colons and slashes need no escape in a query, and messages show this address.
  const query = new URLSearchParams({ endpoint, region }).toString().replace(/%3A|%2F/g, decodeURIComponent);
  return `s3://${bucket}/${escapedPrefix}?${query}`;
}

function pauseUnlessAborted(delayMs: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const endPause = (): void => {
      timer.cancel();
      signal.removeEventListener("abort", endPause);
      resolve();
    };
    const timer = startTimer(delayMs, endPause);
    signal.addEventListener("abort", endPause);
  });
}

/**
 * Keeps one S3 client per credential provider, because the SDK can't set credentials for a single request.
 * All clients share the connections of the first client.
 */
class S3ClientPool {
  readonly #firstClient: S3Client;
  readonly #clientsByProvider = new WeakMap<KeyProvider, S3Client>();

  constructor(
    private readonly config: S3Config,
    /** The socket's idle timeout, in milliseconds. */
    private readonly idleMs: number,
    /** The timeout for opening a connection, in milliseconds. */
    private readonly connectMs: number,
  ) {
    this.#firstClient = createClient(config, idleMs, connectMs);
    this.#clientsByProvider.set(config.credentials, this.#firstClient);
  }

  clientFor(credentials: KeyProvider): S3Client {
    const client =
      this.#clientsByProvider.get(credentials) ??
      createClient({ ...this.config, credentials }, this.idleMs, this.connectMs, this.#firstClient);
    this.#clientsByProvider.set(credentials, client);
    return client;
  }

  destroy(): void {
    this.#firstClient.destroy();
  }
}

function createClient(
  { endpoint, region, credentials, connections }: S3Config,
  idleMs: number,
  connectMs: number,
  clientToShareConnectionsWith?: S3Client,
): S3Client {
  return new S3Client({
    region,
    credentials,
    ignoreConfiguredEndpointUrls: true, // the config already includes the configured endpoint URLs
    // Dual-stack and FIPS endpoints are turned off, because the SDK refuses a custom endpoint if a profile
    // enables them.
    ...(endpoint !== undefined && {
      endpoint,
      forcePathStyle: true,
      useDualstackEndpoint: false,
      useFipsEndpoint: false,
    }),
    requestHandler:
      clientToShareConnectionsWith?.config.requestHandler ??
      new ProxyChoosingHandler(connections, { connectionTimeout: connectMs, socketTimeout: idleMs }),
    // The SDK's retries are off, because this store retries requests itself. The SDK doesn't resume a broken
    // read, and stops retrying after a long outage.
    maxAttempts: 1,
    // Many compatible servers refuse the SDK's own checksums, and some proxies never answer `Expect`.
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    expectContinueHeader: false,
  });
}

/** Returns the body of an upload with its MD5. Buckets with Object Lock reject uploads without a checksum. */
export function bodyWithMd5(content: Buffer): { Body: Buffer; ContentMD5: string } {
  return { Body: content, ContentMD5: createHash("md5").update(content).digest("base64") };
}

/** True if `error` is a `BlobStoreError` for a response with one of these codes. */
export function hasCode(error: unknown, codes: readonly unknown[]): boolean {
  return codes.includes(((error as Error).cause as Failure | undefined)?.name);
}

export function isForbidden(error: unknown): boolean {
  return ((error as Error).cause as Failure | undefined)?.$response?.statusCode === 403;
}

function isTemporary(failure: Failure): boolean {
  const failureCodes = [failure.name, failure.code, failure.$response?.statusCode];
  return (
    isTransientError(failure) ||
    isThrottlingError(failure) ||
    failureCodes.some((code) => TRANSIENT_CODES.includes(code))
  );
}

function describeFailure({ name, code, message, $response, $fault }: Failure, idleMs: number): string {
  if (code !== undefined) return `${code}: ${message}`;
  if (name === "TimeoutError") return `nothing moved for ${idleMs / 1000} s`;
  if (name === "CredentialsProviderError")
    return `AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set, and no profile, web identity or container gives credentials (${message}). AWS_EC2_METADATA_DISABLED=false allows the role of an EC2 machine`;
  if ($response === undefined) return message;
  const status =
    `the server answers ${$response.statusCode} ${STATUS_CODES[$response.statusCode] ?? ""}`.trimEnd();
  // A response without a body has no code, and the SDK makes one up.
  return $fault === undefined || /^(?:Unknown|\d+)$/.test(name) ? status : `${status}, ${name}: ${message}`;
}

/** True if the bucket has an object below its prefix. */
export async function hasObjects(open: () => Promise<S3Bucket>): Promise<boolean> {
  try {
    await using bucket = await open();
    const { Bucket, Key: Prefix } = bucket.objectParams("");
    const {
      Contents = [],
      CommonPrefixes = [],
      IsTruncated = false,
    } = await bucket.send(new ListObjectsV2Command({ Bucket, Prefix, Delimiter: "/" }));
    // Web consoles represent a directory as an empty object whose key ends with a slash. Such objects don't
    // count.
    return IsTruncated || CommonPrefixes.length > 0 || Contents.some(({ Key = "" }) => !Key.endsWith("/"));
  } catch (error) {
    // The caller probes the prefix both with and without percent-encoding. A user may have rights for only
    // one of the two forms, so a 403 counts as "no objects".
    if (isForbidden(error)) return false;
    throw error;
  }
}

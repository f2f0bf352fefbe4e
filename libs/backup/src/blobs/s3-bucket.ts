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
   * The idle limit while a server completes a multipart upload, or scans delete markers for a listing. Either
   * may take minutes without any traffic.
   */
  readonly slowIdleMs: number;
  /** The pause after the first failure, in milliseconds. Each further one is up to twice as long. */
  readonly firstPauseMs: number;
  /** A small urgent request is sent a second time if it has no response after this time, in milliseconds. */
  readonly hedgeMs: number;
}

const LIMITS: S3Limits = { idleMs: 30_000, slowIdleMs: 600_000, firstPauseMs: 250, hedgeMs: 1500 };
/**
 * Extra hedging delay per byte: the time that a body needs at 500 KB/s. A second copy would only slow down a
 * link that is busy with the first.
 */
const HEDGE_MS_PER_BYTE = 0.002;
/** With so many attempts, requests survive a server that is away for about a minute. */
const ATTEMPTS_MAX = 10;
const PAUSE_MS_MAX = 20_000;
/** Attempts to open a store. They are few, so that a mistyped address is reported soon. */
const OPEN_ATTEMPTS_MAX = 3;

const NOT_FOUND_CODES = ["NoSuchKey", "NoSuchBucket", "NotFound"];
/**
 * Transient failures in addition to those that the SDK knows: status codes of proxies, corrupt transfers and
 * broken connections.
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
  readonly retryStatus: RetryStatus;
  readonly attemptsMax?: number;
  /** The idle limit of the request, only for the error message. */
  readonly idleMs?: number;
  /** Ends the pause and the retries. By default, closing the bucket does. */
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
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #keys: S3Keys;
  readonly #clients: Clients;
  /** Clients with the longer idle limit. The SDK can't set one for a single request. */
  readonly #slowRequestClients: Clients;
  readonly #closed = new AbortController();

  private constructor(
    config: S3Config,
    private readonly limits: S3Limits,
    /**
     * Shared by all buckets of one address, so that retry reasons can be read while a bucket is still being
     * opened.
     */
    readonly retryTracker: S3RetryTracker,
  ) {
    this.location = describeLocation(config);
    this.#bucket = config.bucket;
    this.#prefix = config.prefix;
    this.#keys = new S3Keys(config);
    this.#clients = new Clients(config, limits.idleMs, limits.idleMs);
    this.#slowRequestClients = new Clients(config, limits.slowIdleMs, limits.idleMs);
  }

  /** @throws {BlobStoreError} The address is wrong. */
  static async locate(
    address: URL,
    limits: Partial<S3Limits> = {},
    warn: (text: string) => void = () => undefined,
  ): Promise<UnopenedS3Bucket> {
    const config = await resolveS3Config(address, warn);
    const escaped = { ...config, prefix: config.escapedPrefix };
    const retryTracker = new S3RetryTracker();
    const opener = (target: S3Config) => (): Promise<S3Bucket> =>
      S3Bucket.#openAt(target, { ...LIMITS, ...limits }, retryTracker);
    return {
      location: describeLocation(config),
      address: formatAddress(config),
      get retryReason() {
        return retryTracker.lastReason;
      },
      open: opener(config),
      openEscaped: escaped.prefix === config.prefix ? undefined : opener(escaped),
    };
  }

  /**
   * Opens the bucket, and switches once to its real region if S3 reports another one. The SDK would follow
   * that redirect again for every request.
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
      OPEN_BUCKETS.add(bucket.#keys);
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
   * `HeadBucket` needs the permission to list the whole bucket, and a user may have it only for the prefix.
   */
  async #checkBucket(): Promise<void> {
    const { Bucket, Key: Prefix } = this.object("");
    try {
      await this.send(new HeadBucketCommand({ Bucket }), OPEN_ATTEMPTS_MAX);
    } catch (error) {
      if (!isForbidden(error)) throw error;
      await this.send(new ListObjectsV2Command({ Bucket, Prefix, MaxKeys: 1 }), OPEN_ATTEMPTS_MAX);
    }
  }

  /** Ends all requests at once. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed.abort(new Error("the store was closed"));
    OPEN_BUCKETS.delete(this.#keys);
    this.#clients.destroy();
    this.#slowRequestClients.destroy();
  }

  /**
   * Whether an error means that the object doesn't exist. If the user may not list the whole bucket, S3
   * responds to a missing object with 403, not 404. Listing the object's name then tells the two cases apart.
   */
  async meansMissing(error: unknown, name: string, attemptsMax?: number): Promise<boolean> {
    if (!isForbidden(error)) return hasCode(error, NOT_FOUND_CODES);
    const { Bucket, Key } = this.object(name);
    const { Contents } = await this.send(
      new ListObjectsV2Command({ Bucket, Prefix: Key, MaxKeys: 1 }),
      attemptsMax,
    );
    return Contents?.[0]?.Key !== Key;
  }

  object(name: string): { Bucket: string; Key: string } {
    return { Bucket: this.#bucket, Key: `${this.#prefix}${name}` };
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
    const attempt = (): Promise<Out> => this.#attempt(clients, command, signal ?? this.#closed.signal);
    return await this.#withRetries(attempt, { retryStatus, attemptsMax, idleMs });
  }

  /**
   * Like {@link send}, for a request that may arrive twice. If an attempt has no response for a while, one
   * more copy of the request is sent beside it. The first success counts, and the other copy is aborted. A
   * failure waits for the other copy, because a server may refuse one of two writes to the same key.
   *
   * @param bytes The size of the request's body.
   */
  async sendHedged<In extends ServiceInputTypes, Out extends ServiceOutputTypes>(
    command: Command<In, Out>,
    bytes: number,
  ): Promise<Out> {
    using retryStatus = this.retryTracker.trackRequest();
    const done = new AbortController();
    const abort = (): void => done.abort(this.#closed.signal.reason);
    // `AbortSignal.any` would leave a record on the bucket's signal for each request.
    this.#closed.signal.addEventListener("abort", abort);
    if (this.#closed.signal.aborted) abort();
    const retries: S3RetryOptions = { retryStatus, signal: done.signal };
    const attempt = (): Promise<Out> => this.#attempt(this.#clients, command, done.signal);
    let second: Promise<Out> | undefined;
    try {
      return await new Promise<Out>((resolve, reject) => {
        const hedge = (): void =>
          void (second ??= this.#withRetries(attempt, retries)).then(resolve, () => undefined);
        const watchedAttempt = (): Promise<Out> => {
          const timer = startTimer(this.limits.hedgeMs + bytes * HEDGE_MS_PER_BYTE, hedge);
          return attempt().finally(() => timer.cancel());
        };
        const first = this.#withRetries(watchedAttempt, retries);
        // After a failure, `second` is known, and has resolved this promise if it succeeds.
        first.then(resolve, () =>
          Promise.allSettled([second])
            .then(() => first)
            .catch(reject),
        );
      });
    } finally {
      this.#closed.signal.removeEventListener("abort", abort);
      abort();
    }
  }

  /**
   * Pauses after a failure.
   *
   * @throws {BlobStoreError} There is to be no further attempt.
   */
  async awaitRetry(
    failure: Failure,
    attempt: number,
    {
      retryStatus: trouble,
      attemptsMax = ATTEMPTS_MAX,
      idleMs = this.limits.idleMs,
      signal: until = this.#closed.signal,
    }: S3RetryOptions,
  ): Promise<void> {
    const reason = describeFailure(failure, idleMs);
    if (attempt < attemptsMax && isTemporary(failure) && !until.aborted) {
      trouble.recordFailure(reason);
      const longest = backOffMs({ firstMs: this.limits.firstPauseMs, maxMs: PAUSE_MS_MAX }, attempt);
      // Random, so that clients that failed together don't come back together.
      await pauseUnlessAborted(longest * (0.5 + Math.random() / 2), until);
      if (!until.aborted) return;
    }
    throw new BlobStoreError(this.location, reason, failure);
  }

  /** Describes why {@link send} failed, without the bucket's location. */
  describeError(error: BlobStoreError): string {
    return describeFailure(error.cause as Failure, this.limits.idleMs);
  }

  async #withRetries<Out>(send: () => Promise<Out>, retries: S3RetryOptions): Promise<Out> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await send();
      } catch (error) {
        await this.awaitRetry(error as Failure, attempt, retries);
      }
    }
  }

  #attempt<In extends ServiceInputTypes, Out extends ServiceOutputTypes>(
    clients: Clients,
    command: Command<In, Out>,
    abortSignal: AbortSignal,
  ): Promise<Out> {
    return this.#keys.use((keys) => clients.with(keys).send(command, { abortSignal }));
  }
}

/**
 * Whether a request gets the longer idle limit. A listing of a single key scans few delete markers, and a
 * witness must not wait long for it.
 */
function mayBeSlow(command: unknown): boolean {
  if (command instanceof ListObjectsV2Command) return command.input.MaxKeys === undefined;
  return command instanceof CompleteMultipartUploadCommand;
}

function describeLocation({ bucket, prefix, endpoint }: S3Config): string {
  return `s3://${bucket}/${prefix} at ${endpoint === undefined ? "s3.amazonaws.com" : new URL(endpoint).hostname}`;
}

/**
 * Returns a hint about the proxy and the endpoint's path, if requests use them. The location in an error
 * message shows neither, but either may be the cause.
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
    const end = (): void => {
      timer.cancel();
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = startTimer(delayMs, end);
    signal.addEventListener("abort", end);
  });
}

/**
 * The SDK can't set the keys of a single request. So each provider gets a client, and all use the connections
 * of the first.
 */
class Clients {
  readonly #first: S3Client;
  readonly #byProvider = new WeakMap<KeyProvider, S3Client>();

  constructor(
    private readonly config: S3Config,
    private readonly idleMs: number,
    private readonly connectMs: number,
  ) {
    this.#first = createClient(config, idleMs, connectMs);
    this.#byProvider.set(config.credentials, this.#first);
  }

  with(credentials: KeyProvider): S3Client {
    const client =
      this.#byProvider.get(credentials) ??
      createClient({ ...this.config, credentials }, this.idleMs, this.connectMs, this.#first);
    this.#byProvider.set(credentials, client);
    return client;
  }

  destroy(): void {
    this.#first.destroy();
  }
}

function createClient(
  { endpoint, region, credentials, connections }: S3Config,
  idleMs: number,
  connectMs: number,
  sharesWith?: S3Client,
): S3Client {
  return new S3Client({
    region,
    credentials,
    ignoreConfiguredEndpointUrls: true, // the config already includes them
    // The SDK refuses another endpoint if a profile asks for Amazon's special ones.
    ...(endpoint !== undefined && {
      endpoint,
      forcePathStyle: true,
      useDualstackEndpoint: false,
      useFipsEndpoint: false,
    }),
    requestHandler:
      sharesWith?.config.requestHandler ??
      new ProxyChoosingHandler(connections, { connectionTimeout: connectMs, socketTimeout: idleMs }),
    // The store repeats requests itself: the SDK doesn't continue a broken read, and stops repeating after a
    // long outage.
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
  const signs = [failure.name, failure.code, failure.$response?.statusCode];
  return (
    isTransientError(failure) ||
    isThrottlingError(failure) ||
    signs.some((sign) => TRANSIENT_CODES.includes(sign))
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
    const { Bucket, Key: Prefix } = bucket.object("");
    const {
      Contents = [],
      CommonPrefixes = [],
      IsTruncated = false,
    } = await bucket.send(new ListObjectsV2Command({ Bucket, Prefix, Delimiter: "/" }));
    // Consoles mark a directory by an empty object.
    return IsTruncated || CommonPrefixes.length > 0 || Contents.some(({ Key = "" }) => !Key.endsWith("/"));
  } catch (error) {
    // A user may have rights for only one of the two prefixes.
    if (isForbidden(error)) return false;
    throw error;
  }
}

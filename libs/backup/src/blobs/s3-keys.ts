// A credential provider of the AWS SDK caches access keys forever if they have no expiry, and the SDK caches
// the profile files. So rotated keys need a new provider. The new provider can't simply replace the old
// provider: a half-written secret looks complete, and new keys may take a while to become valid. So the keys
// that the server last accepted stay as a fallback, until the server accepts the new keys.
import { systemClock, type Clock } from "@quorate/base";
import type { S3Expiry } from "./s3-expiries";
import type { KeyProvider, KeySource } from "./s3-config";

type AccessKeys = Awaited<ReturnType<KeyProvider>>;

const FILE_CHECK_INTERVAL_MS = 1000;
/**
 * The minimum interval between two calls of a credential provider. The interval doesn't apply if a credential
 * file changes or a request needs keys. Calls are limited because a provider may contact STS or run a
 * program.
 */
const PROVIDER_POLL_MS = 10_000;
/**
 * Access keys count as overdue for renewal this long before they expire. The SDK normally renews them at
 * least five minutes before they expire.
 */
const RENEWAL_OVERDUE_MARGIN_MS = 4 * 60_000;
/**
 * The fraction of their lifetime that short-lived access keys have left when their renewal counts as overdue.
 * It applies to keys that live only for minutes.
 */
const RENEWAL_OVERDUE_LIFETIME_FRACTION = 1 / 6;

/** Chooses the access keys for each request to a bucket, and picks up rotated keys. */
export class S3Keys {
  #newestProvider: KeyProvider;
  /**
   * The newest provider whose access keys the server has accepted. It is the fallback if the server rejects
   * newer keys.
   */
  #lastAcceptedProvider: KeyProvider;
  /** The content of the credential files from which the last provider was created. */
  #lastFileContent: string | undefined;
  #runningRenewal: Promise<void> | undefined;
  #filesCheckedAt = -Infinity;
  /**
   * When a new provider was last created because the server rejected the keys, although the credential files
   * hadn't changed.
   */
  #renewedAfterRefusalAt = -Infinity;
  /** When the last background call of the provider ended. `Infinity` while such a call is running. */
  #providerPolledAt = -Infinity;
  #expiry: S3Expiry | undefined;

  constructor(
    private readonly source: KeySource,
    private readonly clock: Pick<Clock, "now"> = systemClock,
  ) {
    this.#lastAcceptedProvider = source.credentials;
    this.#newestProvider = source.credentials;
  }

  /**
   * Calls `send` with the newest access keys. If the server rejects them, retries with renewed keys or with
   * the keys that it last accepted.
   *
   * @throws The error for the newest keys.
   */
  async use<T>(send: (provider: KeyProvider) => Promise<T>): Promise<T> {
    this.#checkFilesIfDue();
    const triedProviders = new Set<KeyProvider>();
    let errorForNewestKeys: unknown;
    for (let provider: KeyProvider | undefined = this.#newestProvider; provider !== undefined;) {
      const isNewest = provider === this.#newestProvider;
      try {
        const result = await send(provider);
        if (provider === this.#newestProvider) this.#lastAcceptedProvider = provider;
        return result;
      } catch (error) {
        if (!mayBeAuthFailure(error)) throw error;
        if (isNewest) errorForNewestKeys = error;
      }
      if (triedProviders.size === 0) {
        await this.#runningRenewal; // a running renewal may have read the files before they changed
        await this.#renew(true);
      }
      triedProviders.add(provider);
      provider = [this.#newestProvider, this.#lastAcceptedProvider].find(
        (candidate) => !triedProviders.has(candidate),
      );
    }
    throw errorForNewestKeys;
  }

  /**
   * Returns the last known expiry of the access keys, and renews the keys in the background. Without this
   * call, the SDK renews keys only when a request needs them.
   */
  expiry(): S3Expiry | undefined {
    this.#checkFilesIfDue();
    if (this.clock.now() - this.#providerPolledAt >= PROVIDER_POLL_MS) {
      this.#providerPolledAt = Infinity;
      const provider = this.#newestProvider;
      void tryGetKeys(provider).then((keys) => {
        this.#providerPolledAt = this.clock.now();
        if (keys !== undefined && provider === this.#newestProvider) this.#recordExpiry(keys);
      });
    }
    return this.#expiry;
  }

  /**
   * Checks the credential files for changes, at most once a second. The check runs in the background, so that
   * a slow disk never delays a request to the witness store.
   */
  #checkFilesIfDue(): void {
    if (this.clock.now() - this.#filesCheckedAt < FILE_CHECK_INTERVAL_MS) return;
    this.#filesCheckedAt = this.clock.now();
    void this.#renew(false);
  }

  #renew(wereKeysRejected: boolean): Promise<void> {
    return (this.#runningRenewal ??= this.#loadRotatedKeys(wereKeysRejected).finally(
      () => (this.#runningRenewal = undefined),
    ));
  }

  async #loadRotatedKeys(wereKeysRejected: boolean): Promise<void> {
    const { renewal } = this.source;
    if (renewal === undefined) return;
    const fileContent = await renewal.readCredentialFiles();
    if (fileContent === (this.#lastFileContent ?? renewal.initialFileContent)) {
      if (!wereKeysRejected || this.clock.now() - this.#renewedAfterRefusalAt < PROVIDER_POLL_MS) return;
      this.#renewedAfterRefusalAt = this.clock.now();
    }
    this.#lastFileContent = fileContent;
    const provider = renewal.newProvider();
    const [keys, previousKeys] = await Promise.all([tryGetKeys(provider), tryGetKeys(this.#newestProvider)]);
    if (
      keys === undefined ||
      (previousKeys !== undefined && serializeKeys(keys) === serializeKeys(previousKeys))
    )
      return;
    this.#newestProvider = provider;
    this.#recordExpiry(keys);
  }

  #recordExpiry({ expiration }: AccessKeys): void {
    const expiresAt = expiration?.getTime() || undefined;
    if (expiresAt === undefined) this.#expiry = undefined;
    else if (expiresAt !== this.#expiry?.expiresAt) {
      const marginMs = Math.min(
        RENEWAL_OVERDUE_MARGIN_MS,
        RENEWAL_OVERDUE_LIFETIME_FRACTION * Math.max(0, expiresAt - Date.now()),
      );
      this.#expiry = { source: "S3", expiresAt, renewBy: expiresAt - Math.round(marginMs) };
    }
  }
}

/**
 * Returns the provider's access keys, or `undefined` if the provider fails. The next request reports the
 * failure.
 */
function tryGetKeys(provider: KeyProvider): Promise<AccessKeys | undefined> {
  return provider().catch(() => undefined);
}

function serializeKeys({ accessKeyId, secretAccessKey, sessionToken }: AccessKeys): string {
  return [accessKeyId, secretAccessKey, sessionToken].join();
}

/**
 * Whether an error may mean that the keys were rejected. A response to HEAD has no error code, so only the
 * status is used. An expired session token gets 400.
 */
function mayBeAuthFailure(error: unknown): boolean {
  const { name, $response } = error as Error & { readonly $response?: { readonly statusCode: number } };
  return name === "CredentialsProviderError" || [400, 401, 403].includes($response?.statusCode ?? 0);
}

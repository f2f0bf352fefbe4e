// A credential provider of the AWS SDK caches keys without an expiry for ever, and the SDK caches the profile
// files. So rotated keys need a new provider. It can't simply replace the old one: a half-written secret
// looks like a complete one, and new keys may take a while to become valid. So the keys that the server last
// accepted stay as a fallback, until it accepts the new ones.
import { systemClock, type Clock } from "@quorate/base";
import type { S3Expiry } from "./s3-expiries";
import type { KeyProvider, KeySource } from "./s3-config";

type Keys = Awaited<ReturnType<KeyProvider>>;

const CHECK_FILES_MS = 1000;
/**
 * The minimum interval between calls of a provider, unless a file changes or a request needs keys. A provider
 * may call STS or run a program.
 */
const PROVIDER_POLL_MS = 10_000;
/**
 * Keys are overdue for renewal this long before they expire. The SDK renews them five minutes before or
 * earlier.
 */
const OVERDUE_MS = 4 * 60_000;
/** The same margin for keys that live only minutes, as a fraction of their lifetime. */
const OVERDUE_FRACTION = 1 / 6;

/** Chooses the keys for each request to a bucket. */
export class S3Keys {
  #newest: KeyProvider;
  #accepted: KeyProvider;
  /** The text of the files that the last provider was made from. */
  #files: string | undefined;
  #renewal: Promise<void> | undefined;
  #checkedAt = -Infinity;
  #refusedAt = -Infinity;
  #polledAt = -Infinity;
  #expiry: S3Expiry | undefined;

  constructor(
    private readonly source: KeySource,
    private readonly clock: Pick<Clock, "now"> = systemClock,
  ) {
    this.#accepted = source.credentials;
    this.#newest = source.credentials;
  }

  /**
   * Calls `send` with the newest keys, and with others if those are refused.
   *
   * @throws The error for the newest keys.
   */
  async use<T>(send: (provider: KeyProvider) => Promise<T>): Promise<T> {
    this.#checkIfDue();
    const tried = new Set<KeyProvider>();
    let refusal: unknown;
    for (let provider: KeyProvider | undefined = this.#newest; provider !== undefined;) {
      const isNewest = provider === this.#newest;
      try {
        const result = await send(provider);
        if (provider === this.#newest) this.#accepted = provider;
        return result;
      } catch (error) {
        if (!mayBeAuthFailure(error)) throw error;
        if (isNewest) refusal = error;
      }
      if (tried.size === 0) {
        await this.#renewal; // it may have read the files before they changed
        await this.#renew(true);
      }
      tried.add(provider);
      provider = [this.#newest, this.#accepted].find((candidate) => !tried.has(candidate));
    }
    throw refusal;
  }

  /**
   * Returns the last known expiry of the keys, and renews them in the background. On its own, the SDK renews
   * them only for a request.
   */
  expiry(): S3Expiry | undefined {
    this.#checkIfDue();
    if (this.clock.now() - this.#polledAt >= PROVIDER_POLL_MS) {
      this.#polledAt = Infinity;
      const provider = this.#newest;
      void tryGetKeys(provider).then((keys) => {
        this.#polledAt = this.clock.now();
        if (keys !== undefined && provider === this.#newest) this.#recordExpiry(keys);
      });
    }
    return this.#expiry;
  }

  /** Checks the credential files in the background, so that a slow disk never delays claiming the witness. */
  #checkIfDue(): void {
    if (this.clock.now() - this.#checkedAt < CHECK_FILES_MS) return;
    this.#checkedAt = this.clock.now();
    void this.#renew(false);
  }

  #renew(wasRefused: boolean): Promise<void> {
    return (this.#renewal ??= this.#takeNewKeys(wasRefused).finally(() => (this.#renewal = undefined)));
  }

  async #takeNewKeys(wasRefused: boolean): Promise<void> {
    const { renewal } = this.source;
    if (renewal === undefined) return;
    const files = await renewal.readFiles();
    if (files === (this.#files ?? renewal.firstFiles)) {
      if (!wasRefused || this.clock.now() - this.#refusedAt < PROVIDER_POLL_MS) return;
      this.#refusedAt = this.clock.now();
    }
    this.#files = files;
    const provider = renewal.newProvider();
    const [keys, old] = await Promise.all([tryGetKeys(provider), tryGetKeys(this.#newest)]);
    if (keys === undefined || (old !== undefined && serializeKeys(keys) === serializeKeys(old))) return;
    this.#newest = provider;
    this.#recordExpiry(keys);
  }

  #recordExpiry({ expiration }: Keys): void {
    const expiresAt = expiration?.getTime() || undefined;
    if (expiresAt === undefined) this.#expiry = undefined;
    else if (expiresAt !== this.#expiry?.expiresAt) {
      const marginMs = Math.min(OVERDUE_MS, OVERDUE_FRACTION * Math.max(0, expiresAt - Date.now()));
      this.#expiry = { source: "S3", expiresAt, renewBy: expiresAt - Math.round(marginMs) };
    }
  }
}

/** Calls a provider, and ignores its failure. The next request reports that. */
function tryGetKeys(provider: KeyProvider): Promise<Keys | undefined> {
  return provider().catch(() => undefined);
}

function serializeKeys({ accessKeyId, secretAccessKey, sessionToken }: Keys): string {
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

// A provider of the AWS SDK keeps keys without an expiry for ever, and the SDK caches the files of profiles. So renewed keys need a new
// provider. It can't simply replace the old one: a half-written secret looks like a whole one, and new keys may take a while to become
// valid. So the keys that the server has last accepted stay as the second choice, until it accepts the new ones.
import { systemClock, type Clock } from "@quorate/base";
import type { S3Expiry } from "./s3-expiries";
import type { KeyProvider, KeySource } from "./s3-place";

type Keys = Awaited<ReturnType<KeyProvider>>;

const CHECK_FILES_MS = 1000;
/** A provider may call STS or run a program. Without a changed file or a request that needs keys, it is asked only this often. */
const ASK_MS = 10_000;
/** The SDK renews keys five minutes before their expiry or earlier. */
const OVERDUE_MS = 4 * 60_000;
/** The same limit for keys that live only minutes, as a part of their lifetime. */
const OVERDUE_PART = 1 / 6;

/** Chooses the keys for each request to a bucket. */
export class S3Keys {
  #newest: KeyProvider;
  #accepted: KeyProvider;
  /** The text of the files that the last provider was made from. */
  #files: string | undefined;
  #renewal: Promise<void> | undefined;
  #checkedAt = -Infinity;
  #refusedAt = -Infinity;
  #askedAt = -Infinity;
  #expiry: S3Expiry | undefined;

  constructor(
    private readonly source: KeySource,
    private readonly clock: Pick<Clock, "now"> = systemClock,
  ) {
    this.#newest = this.#accepted = source.credentials;
  }

  /** Calls `send` with the newest keys, and with others if those are refused. @throws The error for the newest keys. */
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
        if (!mayBeRefusal(error)) throw error;
        if (isNewest) refusal = error;
      }
      if (tried.size === 0) {
        await this.#renewal; // it may have read the files before they changed
        await this.#renew(true);
      }
      tried.add(provider);
      provider = [this.#newest, this.#accepted].find((each) => !tried.has(each));
    }
    throw refusal;
  }

  /** Returns what is known now, and renews the keys in the background. The SDK alone renews them only for a request. */
  expiry(): S3Expiry | undefined {
    this.#checkIfDue();
    if (this.clock.now() - this.#askedAt >= ASK_MS) {
      this.#askedAt = Infinity;
      const provider = this.#newest;
      void keysOf(provider).then((keys) => {
        this.#askedAt = this.clock.now();
        if (keys !== undefined && provider === this.#newest) this.#noteExpiry(keys);
      });
    }
    return this.#expiry;
  }

  /** Requests don't wait for this check, so a slow disk delays no claim of a witness. */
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
      if (!wasRefused || this.clock.now() - this.#refusedAt < ASK_MS) return;
      this.#refusedAt = this.clock.now();
    }
    this.#files = files;
    const provider = renewal.newProvider();
    const [keys, old] = await Promise.all([keysOf(provider), keysOf(this.#newest)]);
    if (keys === undefined || (old !== undefined && textOf(keys) === textOf(old))) return;
    this.#newest = provider;
    this.#noteExpiry(keys);
  }

  #noteExpiry({ expiration }: Keys): void {
    const expiresAt = expiration?.getTime() || undefined;
    if (expiresAt === undefined) this.#expiry = undefined;
    else if (expiresAt !== this.#expiry?.expiresAt) {
      const marginMs = Math.min(OVERDUE_MS, OVERDUE_PART * Math.max(0, expiresAt - Date.now()));
      this.#expiry = { source: "S3", expiresAt, renewBy: expiresAt - Math.round(marginMs) };
    }
  }
}

/** The next request reports why a provider fails. */
function keysOf(provider: KeyProvider): Promise<Keys | undefined> {
  return provider().catch(() => undefined);
}

function textOf({ accessKeyId, secretAccessKey, sessionToken }: Keys): string {
  return [accessKeyId, secretAccessKey, sessionToken].join();
}

/** The response to HEAD has no error code, so the status must do. An expired session token gets 400. */
function mayBeRefusal(error: unknown): boolean {
  const { name, $response } = error as Error & { readonly $response?: { readonly statusCode: number } };
  return name === "CredentialsProviderError" || [400, 401, 403].includes($response?.statusCode ?? 0);
}

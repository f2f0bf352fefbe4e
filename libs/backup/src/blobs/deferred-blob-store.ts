import type { BlobInfo, BlobStore, UnopenedBlobStore, WriteOptions } from "./blob-store";
import { BlobStoreError } from "./errors";

/**
 * A blob store that is opened lazily, because it may be unreachable at first. Each operation tries to open
 * the store, until one attempt succeeds.
 */
export class DeferredBlobStore implements BlobStore {
  readonly location: string;
  #openPromise: Promise<BlobStore> | undefined;
  #store: BlobStore | undefined;
  #isClosed = false;

  constructor(private readonly unopenedStore: Omit<UnopenedBlobStore, "address">) {
    this.location = unopenedStore.location;
  }

  get retryReason(): string | undefined {
    return (this.#store ?? this.unopenedStore).retryReason;
  }

  get hasNoDeleteMarkers(): boolean | undefined {
    return this.#store?.hasNoDeleteMarkers;
  }

  /** @throws {BlobStoreError} */
  open(): Promise<BlobStore> {
    if (this.#isClosed) return Promise.reject(new BlobStoreError(this.location, "the store was closed"));
    return (this.#openPromise ??= this.unopenedStore.open().then(
      (store) => (this.#store = store),
      (error: unknown) => {
        this.#openPromise = undefined;
        throw error;
      },
    ));
  }

  async write(name: string, content: AsyncIterable<Uint8Array>, options?: WriteOptions): Promise<BlobInfo> {
    return await (await this.open()).write(name, content, options);
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    yield* (await this.open()).read(name);
  }

  async *list(...listArguments: Parameters<BlobStore["list"]>): AsyncGenerator<BlobInfo> {
    yield* (await this.open()).list(...listArguments);
  }

  async delete(name: string): Promise<void> {
    await (await this.open()).delete(name);
  }

  async sweep(ageMs: number, directory: string, isOwn: (name: string) => boolean): Promise<number> {
    return await (await this.open()).sweep(ageMs, directory, isOwn);
  }

  /**
   * Closes the store. This method doesn't wait for a pending attempt to open the store, because that attempt
   * may hang.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    this.#openPromise?.then((store) => store[Symbol.asyncDispose]()).catch(() => undefined);
  }
}

import type { BlobInfo, BlobStore, UnopenedBlobStore, WriteOptions } from "./blob-store";
import { BlobStoreError } from "./errors";

/** A store that may be unusable at first. Each use tries to open it, until that succeeds. */
export class DeferredBlobStore implements BlobStore {
  readonly location: string;
  #opening: Promise<BlobStore> | undefined;
  #store: BlobStore | undefined;
  #isClosed = false;

  constructor(private readonly unopened: Omit<UnopenedBlobStore, "address">) {
    this.location = unopened.location;
  }

  get retryReason(): string | undefined {
    return (this.#store ?? this.unopened).retryReason;
  }

  get hasNoDeleteMarkers(): boolean | undefined {
    return this.#store?.hasNoDeleteMarkers;
  }

  /** @throws {BlobStoreError} */
  open(): Promise<BlobStore> {
    if (this.#isClosed) return Promise.reject(new BlobStoreError(this.location, "the store was closed"));
    return (this.#opening ??= this.unopened.open().then(
      (store) => (this.#store = store),
      (error: unknown) => {
        this.#opening = undefined;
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

  async *list(...request: Parameters<BlobStore["list"]>): AsyncGenerator<BlobInfo> {
    yield* (await this.open()).list(...request);
  }

  async delete(name: string): Promise<void> {
    await (await this.open()).delete(name);
  }

  async sweep(ageMs: number, directory: string, isOwn: (name: string) => boolean): Promise<number> {
    return await (await this.open()).sweep(ageMs, directory, isOwn);
  }

  /** Doesn't wait for an attempt to open the store, because that may hang. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    this.#opening?.then((store) => store[Symbol.asyncDispose]()).catch(() => undefined);
  }
}

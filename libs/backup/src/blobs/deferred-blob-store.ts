import type { BlobInfo, BlobStore, BlobStoreLocation } from "./blob-store";
import { BlobStoreError } from "./errors";

/** A store that may be unusable at first. Each use tries to open it, until that succeeds. */
export class DeferredBlobStore implements BlobStore {
  readonly place: string;
  #opening: Promise<BlobStore> | undefined;
  #isClosed = false;

  constructor(private readonly location: Omit<BlobStoreLocation, "address">) {
    this.place = location.place;
  }

  /** @throws {BlobStoreError} */
  open(): Promise<BlobStore> {
    if (this.#isClosed) return Promise.reject(new BlobStoreError(this.place, "the store was closed"));
    return (this.#opening ??= this.location.open().catch((error: unknown) => {
      this.#opening = undefined;
      throw error;
    }));
  }

  async write(name: string, content: AsyncIterable<Uint8Array>): Promise<BlobInfo> {
    return await (await this.open()).write(name, content);
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    yield* (await this.open()).read(name);
  }

  async *list(prefix: string): AsyncGenerator<BlobInfo> {
    yield* (await this.open()).list(prefix);
  }

  async delete(name: string): Promise<void> {
    await (await this.open()).delete(name);
  }

  async sweep(ageMs: number, folder: string, isOwn: (name: string) => boolean): Promise<number> {
    return await (await this.open()).sweep(ageMs, folder, isOwn);
  }

  /** Doesn't wait for an attempt to open the store, because that may hang. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    this.#opening?.then((store) => store[Symbol.asyncDispose]()).catch(() => undefined);
  }
}

import { copyBytes } from "@quorate/base";
import { checkBlobName, checkBlobPrefix, type BlobInfo, type BlobStore } from "../src/blobs/blob-store";
import { BlobExistsError, BlobMissingError } from "../src/blobs/errors";

/** Blobs in memory, for tests. */
export class MemoryBlobStore implements BlobStore {
  readonly location = "memory";
  readonly #blobs = new Map<string, { readonly bytes: Uint8Array; readonly modifiedAt: number }>();

  /** @param now Milliseconds since 1970. */
  constructor(private readonly now: () => number = () => 0) {}

  async write(name: string, content: AsyncIterable<Uint8Array>): Promise<BlobInfo> {
    checkBlobName(name);
    if (this.#blobs.has(name)) throw new BlobExistsError(name);
    const parts: Uint8Array[] = [];
    for await (const part of content) parts.push(copyBytes(part));
    if (this.#blobs.has(name)) throw new BlobExistsError(name);
    const blob = { bytes: Buffer.concat(parts), modifiedAt: this.now() };
    this.#blobs.set(name, blob);
    return { name, bytes: blob.bytes.length, modifiedAt: blob.modifiedAt };
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    checkBlobName(name);
    const blob = this.#blobs.get(name);
    if (blob === undefined) throw new BlobMissingError(name);
    const chunkBytes = 64 * 1024;
    for (let offset = 0; offset < blob.bytes.length; offset += chunkBytes)
      yield copyBytes(blob.bytes.subarray(offset, offset + chunkBytes));
  }

  async *list(prefix: string): AsyncGenerator<BlobInfo> {
    checkBlobPrefix(prefix);
    for (const name of [...this.#blobs.keys()].filter((each) => each.startsWith(prefix)).toSorted()) {
      const blob = this.#blobs.get(name);
      if (blob !== undefined) yield { name, bytes: blob.bytes.length, modifiedAt: blob.modifiedAt };
    }
  }

  async delete(name: string): Promise<void> {
    checkBlobName(name);
    this.#blobs.delete(name);
  }

  async sweep(): Promise<number> {
    return 0; // unfinished blobs are not stored
  }

  /** Changes a stored blob, to test corruption. */
  tamper(name: string, change: (bytes: Uint8Array) => Uint8Array): void {
    const blob = this.#blobs.get(name);
    if (blob === undefined) throw new BlobMissingError(name);
    this.#blobs.set(name, { ...blob, bytes: change(copyBytes(blob.bytes)) });
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}

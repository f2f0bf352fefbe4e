import {
  BlobExistsError,
  BlobMissingError,
  BlobStoreError,
  BlobUnreadableError,
  type BlobInfo,
  type BlobStore,
  type ListHints,
} from "@quorate/backup";

export interface Blob {
  readonly bytes: Uint8Array;
  readonly modifiedAt: number;
  /** The simulated time at which one of its bytes was flipped (bit rot), with its size and date unchanged. */
  readonly rottedAt?: number;
}

/**
 * The in-memory backup target that all clusters share, with its injected faults. Its requests take no time:
 * `target-access.ts` adds the latency for the agents.
 */
export class Target implements BlobStore {
  readonly location = "the target";
  readonly blobs = new Map<string, Blob>();
  /** Blobs that can't be read, and directories that can't be listed. */
  readonly refused = new Set<string>();
  /** Blobs that a listing calls unreadable, though they can be read. */
  readonly suspected = new Set<string>();
  capacityBytes = Infinity;
  /** Set while the agents can't reach it. With `hangs` a request is retried for a minute, as on S3. */
  outage: { readonly at: number; readonly hangs: boolean } | undefined;

  /** @param date Returns the true date. */
  constructor(private readonly date: () => number) {}

  get usedBytes(): number {
    return [...this.blobs.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  isRefused(name: string): boolean {
    return this.refused.size > 0 && (this.refused.has(name) || this.refused.has(directoryOf(name)));
  }

  async write(name: string, content: AsyncIterable<Uint8Array>): Promise<BlobInfo> {
    return this.put(name, await concatChunks(content));
  }

  put(name: string, bytes: Uint8Array): BlobInfo {
    if (this.blobs.has(name)) throw new BlobExistsError(name);
    if (this.capacityBytes < Infinity && this.usedBytes + bytes.length > this.capacityBytes)
      throw new BlobStoreError(this.location, "it is full");
    this.blobs.set(name, { bytes, modifiedAt: this.date() });
    return { name, bytes: bytes.length, modifiedAt: this.date() };
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    const blob = this.blobs.get(name);
    if (blob === undefined) throw new BlobMissingError(name);
    if (this.isRefused(name)) throw new BlobUnreadableError(this.location, name, "permission denied");
    yield Uint8Array.from(blob.bytes);
  }

  async *list(
    prefix: string,
    skipped?: (directory: BlobUnreadableError) => void,
    hints?: ListHints,
  ): AsyncGenerator<BlobInfo> {
    yield* this.listNow(prefix, skipped, hints);
  }

  /** Reads each blob only when the iteration reaches it, because a listing is no snapshot. */
  *listNow(
    prefix: string,
    skipped?: (directory: BlobUnreadableError) => void,
    { startAfter = "" }: ListHints = {},
  ): Generator<BlobInfo> {
    for (const name of [...this.blobs.keys()]
      .filter((blobName) => blobName.startsWith(prefix) && blobName > startAfter)
      .sort()) {
      const blob = this.blobs.get(name);
      if (blob === undefined) continue;
      if (this.refused.size > 0 && this.refused.has(directoryOf(name))) {
        const refusal = new BlobUnreadableError(this.location, directoryOf(name), "permission denied");
        if (skipped === undefined) throw refusal;
        skipped(refusal);
        continue;
      }
      const mayBeUnreadable = this.refused.has(name) || this.suspected.has(name);
      yield { name, bytes: blob.bytes.length, modifiedAt: blob.modifiedAt, mayBeUnreadable };
    }
  }

  async delete(name: string): Promise<void> {
    this.remove(name);
  }

  remove(name: string): void {
    if (this.refused.has(directoryOf(name))) throw new BlobStoreError(this.location, "permission denied");
    this.blobs.delete(name);
    this.refused.delete(name);
  }

  async sweep(): Promise<number> {
    return 0; // unfinished blobs are not stored
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}

export function directoryOf(name: string): string {
  return name.slice(0, name.lastIndexOf("/"));
}

export async function concatChunks(content: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  for await (const part of content) parts.push(Uint8Array.from(part));
  return Buffer.concat(parts);
}

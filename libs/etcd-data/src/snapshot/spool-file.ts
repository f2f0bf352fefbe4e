import { randomUUID } from "node:crypto";
import { open, unlink, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { makeDirectory } from "@quorate/files";

/** Consecutive bytes that are not written yet. */
interface UnwrittenRegion {
  readonly offset: number;
  bytes: number;
  readonly chunks: Uint8Array[];
}

/**
 * A temporary file for data that is too large for memory. It is unlinked while open, so the space is freed
 * even if the process crashes.
 */
export class SpoolFile implements AsyncDisposable {
  readonly #unwrittenRegions: UnwrittenRegion[] = [];
  #pendingBytes = 0;

  private constructor(private readonly handle: FileHandle) {}

  /** Creates an empty spool file in `directory`. The directory is created if it doesn't exist. */
  static async create(directory: string): Promise<SpoolFile> {
    await makeDirectory(directory);
    const path = join(directory, `quorate-spool-${randomUUID()}`);
    const handle = await open(path, "wx+", 0o600);
    await unlink(path).catch(async (error: unknown) => {
      // The handle must be closed, because Node.js ends the process if it garbage-collects an open file
      // handle.
      await handle.close();
      throw error;
    });
    return new SpoolFile(handle);
  }

  /** The number of buffered bytes that the next `flush` will write. */
  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** Buffers the bytes, without a copy, until the next {@link flush}. */
  write(offset: number, bytes: Uint8Array): void {
    const lastRegion = this.#unwrittenRegions.at(-1);
    if (lastRegion !== undefined && lastRegion.offset + lastRegion.bytes === offset) {
      lastRegion.chunks.push(bytes);
      lastRegion.bytes += bytes.length;
    } else this.#unwrittenRegions.push({ offset, bytes: bytes.length, chunks: [bytes] });
    this.#pendingBytes += bytes.length;
  }

  async flush(): Promise<void> {
    const regions = this.#unwrittenRegions.splice(0);
    this.#pendingBytes = 0;
    for (const { offset, bytes, chunks } of regions) {
      const writeResult = await this.handle.writev(chunks, offset);
      if (writeResult.bytesWritten !== bytes)
        throw new SpoolError(
          `${writeResult.bytesWritten} of ${bytes} bytes were written: the disk may be full`,
        );
    }
  }

  /** Returns up to `length` bytes, fewer at the end of the file. */
  async read(offset: number, length: number): Promise<Uint8Array> {
    const { bytesRead, buffer } = await this.handle.read(new Uint8Array(length), 0, length, offset);
    return buffer.subarray(0, bytesRead);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.handle.close();
  }
}

export class SpoolError extends Error {
  override readonly name = "SpoolError";
  readonly code = "spool";
}

// Reads files that are small if they are the right ones. A wrong path may lead to a disk image or to /dev/zero, which would fill the
// memory. The bytes are counted as they come, because a pipe or a device has no size.
/* eslint-disable quorate/no-blocking-calls -- the rule looks at the callers of these functions */
import { closeSync, openSync, readSync } from "node:fs";
import { open } from "node:fs/promises";

/** For settings, certificates and keys. The largest of them are revocation lists. */
const SETTINGS_BYTES_MAX = 64 * 2 ** 20;
const CHUNK_BYTES = 16 * 1024;

export class FileTooLargeError extends Error {
  override readonly name = "FileTooLargeError";
  readonly code = "EFBIG";

  constructor(bytesMax: number) {
    super(`the file has more than ${bytesMax} bytes`);
  }
}

/** @throws {FileTooLargeError} Or an error of the file system. */
export function readSmallFile(path: string, bytesMax: number = SETTINGS_BYTES_MAX): Buffer {
  const content = new Content(bytesMax);
  const file = openSync(path, "r");
  try {
    while (content.add(readSync(file, content.chunk)));
    return content.all();
  } finally {
    closeSync(file);
  }
}

/** Like {@link readSmallFile}, but a hanging disk doesn't block the thread. */
export async function readSmallFileAsync(
  path: string,
  bytesMax: number = SETTINGS_BYTES_MAX,
): Promise<Buffer> {
  const content = new Content(bytesMax);
  await using file = await open(path, "r");
  while (content.add((await file.read(content.chunk)).bytesRead));
  return content.all();
}

class Content {
  /** The next read goes here. */
  readonly chunk: Buffer = Buffer.alloc(CHUNK_BYTES);
  readonly #parts: Buffer[] = [];
  #bytes = 0;

  constructor(private readonly bytesMax: number) {}

  /** Keeps the first `count` bytes of the chunk. Returns false at the end of the file. */
  add(count: number): boolean {
    this.#bytes += count;
    if (this.#bytes > this.bytesMax) throw new FileTooLargeError(this.bytesMax);
    this.#parts.push(Buffer.from(this.chunk.subarray(0, count)));
    return count > 0;
  }

  all(): Buffer {
    return Buffer.concat(this.#parts);
  }
}

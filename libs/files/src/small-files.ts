// Reads files and streams with a size limit. Without a limit, a wrong path to a disk image or to /dev/zero
// would exhaust the memory. The bytes are counted as they arrive, because a pipe or a device has no size.
/* eslint-disable quorate/no-blocking-calls -- the rule looks at the callers of these functions */
import { closeSync, openSync, readSync } from "node:fs";
import { open } from "node:fs/promises";

/**
 * The default size limit for a file with settings, certificates or keys. The largest such files are
 * certificate revocation lists.
 */
const SETTINGS_BYTES_MAX = 64 * 2 ** 20;
const CHUNK_BYTES = 16 * 1024;
const NEWLINE = 0x0a;

export class FileTooLargeError extends Error {
  override readonly name = "FileTooLargeError";
  readonly code = "EFBIG";

  constructor(bytesMax: number, inputDescription = "the file") {
    super(`${inputDescription} has more than ${bytesMax} bytes`);
  }
}

/**
 * Reads a file of at most `bytesMax` bytes. File system errors are passed on.
 *
 * @throws {FileTooLargeError} The file has more than `bytesMax` bytes.
 */
export function readSmallFile(path: string, bytesMax: number = SETTINGS_BYTES_MAX): Buffer {
  const content = new BoundedBuffer(bytesMax);
  const chunk = Buffer.alloc(CHUNK_BYTES);
  const file = openSync(path, "r");
  try {
    while (content.add(chunk.subarray(0, readSync(file, chunk))));
    return content.take();
  } finally {
    closeSync(file);
  }
}

/** Like {@link readSmallFile}, but a hanging disk doesn't block the thread. */
export async function readSmallFileAsync(
  path: string,
  bytesMax: number = SETTINGS_BYTES_MAX,
): Promise<Buffer> {
  const content = new BoundedBuffer(bytesMax);
  const chunk = Buffer.alloc(CHUNK_BYTES);
  await using file = await open(path, "r");
  while (content.add(chunk.subarray(0, (await file.read(chunk)).bytesRead)));
  return content.take();
}

/**
 * Reads a stream, such as standard input, to its end. The stream's errors are passed on.
 *
 * @throws {FileTooLargeError} The stream has more than `bytesMax` bytes.
 */
export async function readSmallStream(stream: AsyncIterable<Uint8Array>, bytesMax: number): Promise<Buffer> {
  const content = new BoundedBuffer(bytesMax, "it");
  for await (const chunk of stream) content.add(chunk);
  return content.take();
}

/**
 * Yields the lines of a stream without their `\n`. The last line is whatever follows the last `\n`, and may
 * be empty.
 *
 * @throws {FileTooLargeError} A line has more than `bytesMax` bytes.
 */
export async function* readSmallLines(
  stream: AsyncIterable<Uint8Array>,
  bytesMax: number,
): AsyncGenerator<Buffer> {
  const line = new BoundedBuffer(bytesMax, "a line");
  for await (let unscannedBytes of stream) {
    for (
      let newlineIndex = unscannedBytes.indexOf(NEWLINE);
      newlineIndex >= 0;
      newlineIndex = unscannedBytes.indexOf(NEWLINE)
    ) {
      line.add(unscannedBytes.subarray(0, newlineIndex));
      yield line.take();
      unscannedBytes = unscannedBytes.subarray(newlineIndex + 1);
    }
    line.add(unscannedBytes);
  }
  yield line.take();
}

/** Collects chunks, and throws when they exceed a size limit. */
class BoundedBuffer {
  readonly #chunks: Buffer[] = [];
  #totalBytes = 0;

  constructor(
    private readonly bytesMax: number,
    /** Names the input in the error message, such as "a line". */
    private readonly subject?: string,
  ) {}

  /** Appends a copy of `part`. Returns false if `part` is empty, which indicates the end of a file. */
  add(part: Uint8Array): boolean {
    this.#totalBytes += part.length;
    if (this.#totalBytes > this.bytesMax) throw new FileTooLargeError(this.bytesMax, this.subject);
    this.#chunks.push(Buffer.from(part));
    return part.length > 0;
  }

  /** Returns all collected bytes, and empties the buffer. */
  take(): Buffer {
    this.#totalBytes = 0;
    return Buffer.concat(this.#chunks.splice(0));
  }
}

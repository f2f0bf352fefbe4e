import { createCipheriv, createDecipheriv, createHash, randomBytes, timingSafeEqual } from "node:crypto";
import { promisify } from "node:util";
import { constants, zstdCompress, zstdDecompress } from "node:zlib";
import type { BackupKey } from "./backup-key";
import { BackupCorruptError, BackupFormatError, BackupKeyError } from "./errors";
import { mapAhead } from "./map-ahead";

/**
 * The format of a backup's data file. The file has a header, frames of rows, and an end frame. Numbers are
 * big endian. Sizes in bytes are in parentheses.
 *
 * - Header: "QRTBACKUP" (9), format version (1), 1 if encrypted or else 0 (1), salt (32), length of the
 *   backup id (1), backup id.
 * - Frame: kind (1), uncompressed size (4), sealed size (4), sealed payload, chain hash (32). The kind is 1
 *   for rows and 2 for the end frame.
 * - Payload of a frame of rows: chunks of rows, each after its length (4).
 * - Payload of the end frame: the number of earlier frames (8), and the total size of their chunks (8).
 *   Nothing follows this frame.
 *
 * "Sealed" means compressed with zstd, and then encrypted if there is a key.
 *
 * Encryption is AES-256-GCM with a key derived from the salt. The nonce is the frame's number. The hash of
 * the header, the frame's number and its kind are authenticated too.
 *
 * The chain hash is SHA-256 over the previous chain hash, the kind, the sizes and the sealed payload. The
 * first frame uses the header's hash as the previous hash. So frames can't be changed, dropped, repeated,
 * reordered, or taken from another backup.
 */
const MAGIC = Buffer.from("QRTBACKUP", "latin1");
const DATA_FORMAT_VERSION = 1;
const SALT_BYTES = 32;
const HASH_BYTES = 32;
const AUTH_TAG_BYTES = 16;
const FRAME_HEAD_BYTES = 9;
const END_FRAME_PAYLOAD_BYTES = 16;
const FRAME_KIND_ROWS = 1;
const FRAME_KIND_END = 2;
/** Chunks are collected up to this size and compressed together. */
const FRAME_BYTES = 1024 * 1024;
/**
 * The maximum size of a chunk of rows, far above what members send. A frame that claims to be larger is not
 * decompressed.
 */
export const CHUNK_BYTES_MAX = 64 * 1024 * 1024;
const UNCOMPRESSED_FRAME_BYTES_MAX = FRAME_BYTES + CHUNK_BYTES_MAX + 8;
const COMPRESSION_LEVEL = 3;
/** How many frames the thread pool compresses or decompresses ahead of the one being used. */
const FRAMES_AHEAD = 2;
/** The minimum `chunkSize` of `node:zlib`. */
const ZLIB_CHUNK_SIZE_MIN = 64;

/** The maximum size of incompressible input after zstd compression, with a margin. */
const compressedBytesMax = (uncompressedSize: number): number =>
  uncompressedSize + (uncompressedSize >> 7) + 1024;

const compress = promisify(zstdCompress);
const decompress = promisify(zstdDecompress);

interface Frame {
  /** `FRAME_KIND_ROWS` or `FRAME_KIND_END`. */
  readonly kind: number;
  readonly uncompressed: Buffer;
}

/** A frame that is compressed, but not encrypted. */
interface CompressedFrame {
  readonly kind: number;
  /** The size of the frame's payload before compression, in bytes. */
  readonly plainBytes: number;
  readonly compressed: Uint8Array;
}

export interface DataFileOptions {
  /** The id of the backup. */
  readonly id: string;
  readonly key: BackupKey | undefined;
}

/**
 * Encodes chunks of rows as a backup's data file. The encoding is streamed, so only a few frames are in
 * memory at a time.
 *
 * @throws {RangeError} A chunk is larger than {@link CHUNK_BYTES_MAX}.
 */
export async function* encodeData(
  { id, key }: DataFileOptions,
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const salt = key === undefined ? Buffer.alloc(SALT_BYTES) : randomBytes(SALT_BYTES);
  const fileHeader = encodeHead(id, key !== undefined, salt);
  yield fileHeader;
  const frameCipher = new FrameCipher(fileHeader, key?.derive("data", salt));
  for await (const frame of mapAhead(toFrames(chunks), compressFrame, FRAMES_AHEAD))
    yield frameCipher.seal(frame);
}

async function* toFrames(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Frame> {
  let buffered: Uint8Array[] = [];
  let bufferedBytes = 0;
  let frameCount = 0;
  let totalChunkBytes = 0;
  for await (const chunk of chunks) {
    if (chunk.length > CHUNK_BYTES_MAX) throw new RangeError(`a chunk of ${chunk.length} bytes`);
    buffered.push(uint32(chunk.length), chunk);
    bufferedBytes += 4 + chunk.length;
    totalChunkBytes += chunk.length;
    if (bufferedBytes < FRAME_BYTES) continue;
    yield { kind: FRAME_KIND_ROWS, uncompressed: Buffer.concat(buffered) };
    frameCount += 1;
    buffered = [];
    bufferedBytes = 0;
  }
  if (buffered.length > 0) {
    yield { kind: FRAME_KIND_ROWS, uncompressed: Buffer.concat(buffered) };
    frameCount += 1;
  }
  const endFramePayload = Buffer.alloc(END_FRAME_PAYLOAD_BYTES);
  endFramePayload.writeBigUInt64BE(BigInt(frameCount), 0);
  endFramePayload.writeBigUInt64BE(BigInt(totalChunkBytes), 8);
  yield { kind: FRAME_KIND_END, uncompressed: endFramePayload };
}

async function compressFrame({ kind, uncompressed }: Frame): Promise<CompressedFrame> {
  const compressed = await compress(uncompressed, {
    // A large output buffer lets zstd compress the frame in one step. With the default size, each 16 KiB
    // would wait for a pool thread again.
    chunkSize: compressedBytesMax(uncompressed.length),
    params: { [constants.ZSTD_c_compressionLevel]: COMPRESSION_LEVEL },
  });
  return { kind, plainBytes: uncompressed.length, compressed };
}

async function decompressFrame(
  id: string,
  { kind, plainBytes, compressed }: CompressedFrame,
): Promise<Frame> {
  try {
    const uncompressed = await decompress(compressed, {
      maxOutputLength: Math.max(1, plainBytes),
      // The output buffer has one spare byte, because zlib allocates another buffer as soon as this one is
      // full.
      chunkSize: Math.max(ZLIB_CHUNK_SIZE_MIN, Math.min(plainBytes + 1, 2 * FRAME_BYTES)),
    });
    if (uncompressed.length === plainBytes) return { kind, uncompressed };
  } catch (error) {
    throw new BackupCorruptError(id, "a frame of its data cannot be unpacked", error);
  }
  throw new BackupCorruptError(id, "a frame of its data has another size");
}

/**
 * Decodes a backup's data file into chunks of rows. Each chunk is yielded after its frame was checked. The
 * data is known to be complete only when the iteration ends without an error.
 *
 * @throws {BackupCorruptError} Data is missing, changed, or was added.
 * @throws {BackupKeyError} The data is encrypted and there is no key, or the reverse.
 * @throws {BackupFormatError}
 */
export async function* decodeData(
  options: DataFileOptions,
  content: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const { id, key } = options;
  await using reader = new ExactReader(content);
  const readExactly = async (byteCount: number): Promise<Buffer> => {
    const data = await reader.take(byteCount);
    if (data === undefined) throw new BackupCorruptError(id, "its data are cut short");
    return data;
  };
  const { head: fileHeader, salt } = await readHead(options, readExactly);
  const frameCipher = new FrameCipher(fileHeader, key?.derive("data", salt));
  let frameCount = 0n;
  let totalChunkBytes = 0n;
  for await (const frame of mapAhead(
    frameCipher.readAllFrames(id, readExactly),
    (compressed) => decompressFrame(id, compressed),
    FRAMES_AHEAD,
  )) {
    if (frame.kind === FRAME_KIND_END) {
      const { uncompressed } = frame;
      const totalsMatch =
        uncompressed.length === END_FRAME_PAYLOAD_BYTES &&
        uncompressed.readBigUInt64BE(0) === frameCount &&
        uncompressed.readBigUInt64BE(8) === totalChunkBytes;
      if (!totalsMatch) throw new BackupCorruptError(id, "its data do not hold what their end says");
      if ((await reader.take(1)) !== undefined)
        throw new BackupCorruptError(id, "something follows the end of its data");
      return;
    }
    frameCount += 1n;
    for (let offset = 0; offset < frame.uncompressed.length;) {
      const chunkEnd =
        offset + 4 <= frame.uncompressed.length
          ? offset + 4 + frame.uncompressed.readUInt32BE(offset)
          : Infinity;
      if (chunkEnd > frame.uncompressed.length)
        throw new BackupCorruptError(id, "a frame of its data is invalid");
      totalChunkBytes += BigInt(chunkEnd - offset - 4);
      yield frame.uncompressed.subarray(offset + 4, chunkEnd);
      offset = chunkEnd;
    }
  }
}

function encodeHead(id: string, isEncrypted: boolean, salt: Uint8Array): Buffer {
  const idBytes = Buffer.from(id, "latin1");
  return Buffer.concat([
    MAGIC,
    Buffer.from([DATA_FORMAT_VERSION, isEncrypted ? 1 : 0]),
    salt,
    Buffer.from([idBytes.length]),
    idBytes,
  ]);
}

async function readHead(
  { id, key }: DataFileOptions,
  readExactly: (bytes: number) => Promise<Buffer>,
): Promise<{ head: Buffer; salt: Buffer }> {
  const fixedHeader = await readExactly(MAGIC.length + 2 + SALT_BYTES + 1);
  if (!fixedHeader.subarray(0, MAGIC.length).equals(MAGIC))
    throw new BackupCorruptError(id, "its data are not those of a backup");
  const format = fixedHeader[MAGIC.length]!;
  if (format !== DATA_FORMAT_VERSION) throw new BackupFormatError(id, format);
  const isEncrypted = fixedHeader[MAGIC.length + 1] === 1;
  if (isEncrypted && key === undefined)
    throw new BackupKeyError(id, "it is encrypted: give its key as --encryption-key-file");
  if (!isEncrypted && key !== undefined)
    throw new BackupKeyError(id, "it is not encrypted, and a key was given");
  const salt = fixedHeader.subarray(MAGIC.length + 2, MAGIC.length + 2 + SALT_BYTES);
  const idBytes = await readExactly(fixedHeader.at(-1)!);
  if (idBytes.toString("latin1") !== id)
    throw new BackupCorruptError(id, `its data are those of ${JSON.stringify(idBytes.toString("latin1"))}`);
  return { head: Buffer.concat([fixedHeader, idBytes]), salt };
}

/**
 * Encrypts frames and links them in a hash chain, or verifies and decrypts them. Frames must be processed in
 * order.
 */
class FrameCipher {
  readonly #fileHeaderHash: Buffer;
  /** The running SHA-256 hash over the file header and all frames so far. */
  #chainHash: Buffer;
  #frameNumber = 0n;

  constructor(
    fileHeader: Uint8Array,
    private readonly key: Uint8Array | undefined,
  ) {
    this.#fileHeaderHash = createHash("sha256").update(fileHeader).digest();
    this.#chainHash = this.#fileHeaderHash;
  }

  /**
   * Returns a frame as it is stored: its header, its payload (encrypted if there is a key) and its chain
   * hash.
   */
  seal({ kind, plainBytes, compressed }: CompressedFrame): Uint8Array {
    const storedPayload = this.key === undefined ? compressed : this.#encrypt(this.key, kind, compressed);
    const frameHeader = encodeFrameHeader(kind, plainBytes, storedPayload.length);
    this.#advanceHashChain(frameHeader, storedPayload);
    return Buffer.concat([frameHeader, storedPayload, this.#chainHash]);
  }

  /** Verifies and decrypts all frames, up to and including the end frame. */
  async *readAllFrames(
    id: string,
    readExactly: (bytes: number) => Promise<Buffer>,
  ): AsyncGenerator<CompressedFrame> {
    for (let frame: CompressedFrame | undefined; frame?.kind !== FRAME_KIND_END;)
      yield (frame = await this.#readFrame(id, readExactly));
  }

  async #readFrame(id: string, readExactly: (bytes: number) => Promise<Buffer>): Promise<CompressedFrame> {
    const frameHeader = await readExactly(FRAME_HEAD_BYTES);
    const kind = frameHeader[0]!;
    const plainBytes = frameHeader.readUInt32BE(1);
    const storedSize = frameHeader.readUInt32BE(5);
    // Compression makes incompressible data a little larger, so the stored size has a higher limit
    // than the uncompressed size.
    if (
      (kind !== FRAME_KIND_ROWS && kind !== FRAME_KIND_END) ||
      plainBytes > UNCOMPRESSED_FRAME_BYTES_MAX ||
      storedSize > compressedBytesMax(plainBytes)
    )
      throw new BackupCorruptError(id, "a frame of its data is invalid");
    const storedPayload = await readExactly(storedSize);
    const storedChainHash = await readExactly(HASH_BYTES);
    const frameNumber = this.#frameNumber;
    this.#advanceHashChain(frameHeader, storedPayload);
    if (!timingSafeEqual(storedChainHash, this.#chainHash))
      throw new BackupCorruptError(id, "its data were changed");
    const compressed =
      this.key === undefined ? storedPayload : this.#decrypt(id, this.key, kind, storedPayload, frameNumber);
    return { kind, plainBytes, compressed };
  }

  #advanceHashChain(frameHeader: Uint8Array, storedPayload: Uint8Array): void {
    this.#chainHash = createHash("sha256")
      .update(this.#chainHash)
      .update(frameHeader)
      .update(storedPayload)
      .digest();
    this.#frameNumber += 1n;
  }

  #encrypt(key: Uint8Array, kind: number, compressed: Uint8Array): Buffer {
    const cipher = createCipheriv("aes-256-gcm", key, nonce(this.#frameNumber));
    cipher.setAAD(this.#additionalData(kind, this.#frameNumber));
    return Buffer.concat([cipher.update(compressed), cipher.final(), cipher.getAuthTag()]);
  }

  #decrypt(
    id: string,
    key: Uint8Array,
    kind: number,
    encryptedPayload: Uint8Array,
    frameNumber: bigint,
  ): Buffer {
    if (encryptedPayload.length < AUTH_TAG_BYTES)
      throw new BackupCorruptError(id, "a frame of its data is invalid");
    const decipher = createDecipheriv("aes-256-gcm", key, nonce(frameNumber), {
      authTagLength: AUTH_TAG_BYTES,
    });
    decipher.setAAD(this.#additionalData(kind, frameNumber));
    decipher.setAuthTag(encryptedPayload.subarray(encryptedPayload.length - AUTH_TAG_BYTES));
    try {
      return Buffer.concat([
        decipher.update(encryptedPayload.subarray(0, encryptedPayload.length - AUTH_TAG_BYTES)),
        decipher.final(),
      ]);
    } catch {
      throw new BackupKeyError(
        id,
        "it cannot be decrypted: the key is another one, or its data were changed",
      );
    }
  }

  #additionalData(kind: number, frameNumber: bigint): Buffer {
    return Buffer.concat([this.#fileHeaderHash, nonce(frameNumber), Buffer.from([kind])]);
  }
}

/**
 * Returns the AES-GCM nonce of a frame, which is the frame's number. Other files use the same nonces. That is
 * safe, because each file has its own key.
 */
function nonce(frameNumber: bigint): Buffer {
  const bytes = Buffer.alloc(12);
  bytes.writeBigUInt64BE(frameNumber, 4);
  return bytes;
}

function encodeFrameHeader(kind: number, uncompressedSize: number, storedSize: number): Buffer {
  return Buffer.concat([Buffer.from([kind]), uint32(uncompressedSize), uint32(storedSize)]);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** Reads exact numbers of bytes from a stream. Disposing of the reader closes the stream. */
class ExactReader implements AsyncDisposable {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #buffered: Buffer = Buffer.alloc(0);

  constructor(content: AsyncIterable<Uint8Array>) {
    this.#chunks = content[Symbol.asyncIterator]();
  }

  /** Returns the next `bytes` bytes, or `undefined` if the stream ends earlier. */
  async take(bytes: number): Promise<Buffer | undefined> {
    const parts = [this.#buffered];
    let availableBytes = this.#buffered.length;
    while (availableBytes < bytes) {
      const next = await this.#chunks.next();
      if (next.done === true) return undefined;
      const { buffer, byteOffset, byteLength } = next.value;
      parts.push(Buffer.from(buffer, byteOffset, byteLength));
      availableBytes += byteLength;
    }
    const combined = parts.length === 1 ? this.#buffered : Buffer.concat(parts, availableBytes);
    this.#buffered = combined.subarray(bytes);
    return combined.subarray(0, bytes);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return?.();
  }
}

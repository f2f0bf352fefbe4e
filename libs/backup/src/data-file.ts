import { createCipheriv, createDecipheriv, createHash, randomBytes, timingSafeEqual } from "node:crypto";
import { promisify } from "node:util";
import { constants, zstdCompress, zstdDecompress } from "node:zlib";
import type { BackupKey } from "./backup-key";
import { BackupCorruptError, BackupFormatError, BackupKeyError } from "./errors";
import { mapAhead } from "./map-ahead";

/*
 * The format of a backup's data. Numbers are big endian.
 *
 *   head    "QRTBACKUP" (9), format (1), encrypted: 1 or not: 0 (1), salt (32), length of the id (1), id
 *   frames  kind: rows 1, end 2 (1), plain bytes (4), sealed bytes (4), sealed, chain (32)
 *   end     the frame of kind end: frames before it (8), bytes of chunks in them (8); nothing follows
 *
 * The plain bytes of a frame of rows are chunks, each after its length (4). They are compressed with zstd, and encrypted if there
 * is a key. The result is the field "sealed".
 *
 * Encryption is AES-256-GCM with a key derived from the salt, and the number of the frame as nonce. The hash of the head, the
 * number and the kind are authenticated too.
 *
 * The chain is SHA-256 over the chain before it (at first the hash of the head), kind, sizes and sealed bytes. So frames can't be
 * changed, dropped, repeated, reordered, or taken from another backup.
 */
const MAGIC = Buffer.from("QRTBACKUP", "latin1");
const DATA_FORMAT_VERSION = 1;
const SALT_BYTES = 32;
const HASH_BYTES = 32;
const AUTH_TAG_BYTES = 16;
const FRAME_HEAD_BYTES = 9;
const END_FRAME_BYTES = 16;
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
const CHUNK_SIZE_MIN = 64;

/** The maximum size of incompressible input after zstd compression, with a margin. */
const compressedBytesMax = (plainBytes: number): number => plainBytes + (plainBytes >> 7) + 1024;

const compress = promisify(zstdCompress);
const decompress = promisify(zstdDecompress);

interface Frame {
  readonly kind: number;
  readonly uncompressed: Buffer;
}

/** A frame that is compressed, but not encrypted. */
interface CompressedFrame {
  readonly kind: number;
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
  const head = encodeHead(id, key !== undefined, salt);
  yield head;
  const frameCipher = new FrameCipher(head, key?.derive("data", salt));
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
  const endFramePayload = Buffer.alloc(END_FRAME_BYTES);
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
      chunkSize: Math.max(CHUNK_SIZE_MIN, Math.min(plainBytes + 1, 2 * FRAME_BYTES)),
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
  const readExactly = async (bytes: number): Promise<Buffer> => {
    const bytesRead = await reader.take(bytes);
    if (bytesRead === undefined) throw new BackupCorruptError(id, "its data are cut short");
    return bytesRead;
  };
  const { head, salt } = await readHead(options, readExactly);
  const frameCipher = new FrameCipher(head, key?.derive("data", salt));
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
        uncompressed.length === END_FRAME_BYTES &&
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
  readonly #headHash: Buffer;
  #chainHash: Buffer;
  #frameNumber = 0n;

  constructor(
    head: Uint8Array,
    private readonly key: Uint8Array | undefined,
  ) {
    this.#headHash = createHash("sha256").update(head).digest();
    this.#chainHash = this.#headHash;
  }

  seal({ kind, plainBytes, compressed }: CompressedFrame): Uint8Array {
    const sealed = this.key === undefined ? compressed : this.#encrypt(this.key, kind, compressed);
    const head = frameHead(kind, plainBytes, sealed.length);
    this.#advanceHashChain(head, sealed);
    return Buffer.concat([head, sealed, this.#chainHash]);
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
    const head = await readExactly(FRAME_HEAD_BYTES);
    const kind = head[0]!;
    const plainBytes = head.readUInt32BE(1);
    const sealedBytes = head.readUInt32BE(5);
    // Compression makes incompressible data a little larger, so the stored (sealed) size has a higher limit
    // than the uncompressed size.
    if (
      (kind !== FRAME_KIND_ROWS && kind !== FRAME_KIND_END) ||
      plainBytes > UNCOMPRESSED_FRAME_BYTES_MAX ||
      sealedBytes > compressedBytesMax(plainBytes)
    )
      throw new BackupCorruptError(id, "a frame of its data is invalid");
    const sealed = await readExactly(sealedBytes);
    const storedChainHash = await readExactly(HASH_BYTES);
    const frameNumber = this.#frameNumber;
    this.#advanceHashChain(head, sealed);
    if (!timingSafeEqual(storedChainHash, this.#chainHash))
      throw new BackupCorruptError(id, "its data were changed");
    const compressed =
      this.key === undefined ? sealed : this.#decrypt(id, this.key, kind, sealed, frameNumber);
    return { kind, plainBytes, compressed };
  }

  #advanceHashChain(head: Uint8Array, sealed: Uint8Array): void {
    this.#chainHash = createHash("sha256").update(this.#chainHash).update(head).update(sealed).digest();
    this.#frameNumber += 1n;
  }

  #encrypt(key: Uint8Array, kind: number, compressed: Uint8Array): Buffer {
    const cipher = createCipheriv("aes-256-gcm", key, nonce(this.#frameNumber));
    cipher.setAAD(this.#additionalData(kind, this.#frameNumber));
    return Buffer.concat([cipher.update(compressed), cipher.final(), cipher.getAuthTag()]);
  }

  #decrypt(id: string, key: Uint8Array, kind: number, sealed: Uint8Array, frameNumber: bigint): Buffer {
    if (sealed.length < AUTH_TAG_BYTES) throw new BackupCorruptError(id, "a frame of its data is invalid");
    const decipher = createDecipheriv("aes-256-gcm", key, nonce(frameNumber), {
      authTagLength: AUTH_TAG_BYTES,
    });
    decipher.setAAD(this.#additionalData(kind, frameNumber));
    decipher.setAuthTag(sealed.subarray(sealed.length - AUTH_TAG_BYTES));
    try {
      return Buffer.concat([
        decipher.update(sealed.subarray(0, sealed.length - AUTH_TAG_BYTES)),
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
    return Buffer.concat([this.#headHash, nonce(frameNumber), Buffer.from([kind])]);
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

function frameHead(kind: number, plainBytes: number, sealedBytes: number): Buffer {
  return Buffer.concat([Buffer.from([kind]), uint32(plainBytes), uint32(sealedBytes)]);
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

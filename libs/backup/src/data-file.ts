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
const FORMAT = 1;
const SALT_BYTES = 32;
const HASH_BYTES = 32;
const TAG_BYTES = 16;
const FRAME_HEAD_BYTES = 9;
const END_BYTES = 16;
const ROWS_FRAME = 1;
const END_FRAME = 2;
/** Chunks are collected up to this size and compressed together. */
const FRAME_BYTES = 1024 * 1024;
/** The maximum size of a chunk, far above what members send. Larger frames are not unpacked. */
export const CHUNK_BYTES_MAX = 64 * 1024 * 1024;
const PLAIN_BYTES_MAX = FRAME_BYTES + CHUNK_BYTES_MAX + 8;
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
  readonly plain: Buffer;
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
 * Encodes chunks as a file, with a few frames in memory.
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
  const sealer = new Sealer(head, key?.derive("data", salt));
  for await (const frame of mapAhead(toFrames(chunks), compressFrame, FRAMES_AHEAD)) yield sealer.seal(frame);
}

async function* toFrames(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Frame> {
  let buffered: Uint8Array[] = [];
  let bufferedBytes = 0;
  let frames = 0;
  let bytes = 0;
  for await (const chunk of chunks) {
    if (chunk.length > CHUNK_BYTES_MAX) throw new RangeError(`a chunk of ${chunk.length} bytes`);
    buffered.push(uint32(chunk.length), chunk);
    bufferedBytes += 4 + chunk.length;
    bytes += chunk.length;
    if (bufferedBytes < FRAME_BYTES) continue;
    yield { kind: ROWS_FRAME, plain: Buffer.concat(buffered) };
    frames += 1;
    buffered = [];
    bufferedBytes = 0;
  }
  if (buffered.length > 0) {
    yield { kind: ROWS_FRAME, plain: Buffer.concat(buffered) };
    frames += 1;
  }
  const end = Buffer.alloc(END_BYTES);
  end.writeBigUInt64BE(BigInt(frames), 0);
  end.writeBigUInt64BE(BigInt(bytes), 8);
  yield { kind: END_FRAME, plain: end };
}

async function compressFrame({ kind, plain }: Frame): Promise<CompressedFrame> {
  const packed = await compress(plain, {
    // Compresses everything in one step. By default each 16 KiB waits for a thread again.
    chunkSize: compressedBytesMax(plain.length),
    params: { [constants.ZSTD_c_compressionLevel]: COMPRESSION_LEVEL },
  });
  return { kind, plainBytes: plain.length, compressed: packed };
}

async function decompressFrame(
  id: string,
  { kind, plainBytes, compressed: packed }: CompressedFrame,
): Promise<Frame> {
  try {
    const plain = await decompress(packed, {
      maxOutputLength: Math.max(1, plainBytes),
      // With a byte to spare, because a full buffer makes zlib allocate the next one.
      chunkSize: Math.max(CHUNK_SIZE_MIN, Math.min(plainBytes + 1, 2 * FRAME_BYTES)),
    });
    if (plain.length === plainBytes) return { kind, plain };
  } catch (error) {
    throw new BackupCorruptError(id, "a frame of its data cannot be unpacked", error);
  }
  throw new BackupCorruptError(id, "a frame of its data has another size");
}

/**
 * Decodes the chunks of a file. Each is returned after its frame was checked. The data is complete only if
 * this ends without an error.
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
  const take = async (bytes: number): Promise<Buffer> => {
    const taken = await reader.take(bytes);
    if (taken === undefined) throw new BackupCorruptError(id, "its data are cut short");
    return taken;
  };
  const { head, salt } = await readHead(options, take);
  const sealer = new Sealer(head, key?.derive("data", salt));
  let frames = 0n;
  let bytes = 0n;
  for await (const frame of mapAhead(
    sealer.openAll(id, take),
    (compressed) => decompressFrame(id, compressed),
    FRAMES_AHEAD,
  )) {
    if (frame.kind === END_FRAME) {
      const { plain } = frame;
      const totalsMatch =
        plain.length === END_BYTES &&
        plain.readBigUInt64BE(0) === frames &&
        plain.readBigUInt64BE(8) === bytes;
      if (!totalsMatch) throw new BackupCorruptError(id, "its data do not hold what their end says");
      if ((await reader.take(1)) !== undefined)
        throw new BackupCorruptError(id, "something follows the end of its data");
      return;
    }
    frames += 1n;
    for (let offset = 0; offset < frame.plain.length;) {
      const end = offset + 4 <= frame.plain.length ? offset + 4 + frame.plain.readUInt32BE(offset) : Infinity;
      if (end > frame.plain.length) throw new BackupCorruptError(id, "a frame of its data is invalid");
      bytes += BigInt(end - offset - 4);
      yield frame.plain.subarray(offset + 4, end);
      offset = end;
    }
  }
}

function encodeHead(id: string, isEncrypted: boolean, salt: Uint8Array): Buffer {
  const name = Buffer.from(id, "latin1");
  return Buffer.concat([
    MAGIC,
    Buffer.from([FORMAT, isEncrypted ? 1 : 0]),
    salt,
    Buffer.from([name.length]),
    name,
  ]);
}

async function readHead(
  { id, key }: DataFileOptions,
  take: (bytes: number) => Promise<Buffer>,
): Promise<{ head: Buffer; salt: Buffer }> {
  const start = await take(MAGIC.length + 2 + SALT_BYTES + 1);
  if (!start.subarray(0, MAGIC.length).equals(MAGIC))
    throw new BackupCorruptError(id, "its data are not those of a backup");
  const format = start[MAGIC.length]!;
  if (format !== FORMAT) throw new BackupFormatError(id, format);
  const isEncrypted = start[MAGIC.length + 1] === 1;
  if (isEncrypted && key === undefined)
    throw new BackupKeyError(id, "it is encrypted: give its key as --encryption-key-file");
  if (!isEncrypted && key !== undefined)
    throw new BackupKeyError(id, "it is not encrypted, and a key was given");
  const salt = start.subarray(MAGIC.length + 2, MAGIC.length + 2 + SALT_BYTES);
  const name = await take(start.at(-1)!);
  if (name.toString("latin1") !== id)
    throw new BackupCorruptError(id, `its data are those of ${JSON.stringify(name.toString("latin1"))}`);
  return { head: Buffer.concat([start, name]), salt };
}

/**
 * Encrypts frames and links them in a hash chain, or verifies and decrypts them. Frames must pass in order.
 */
class Sealer {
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

  seal({ kind, plainBytes, compressed: packed }: CompressedFrame): Uint8Array {
    const sealed = this.key === undefined ? packed : this.#encrypt(this.key, kind, packed);
    const head = frameHead(kind, plainBytes, sealed.length);
    this.#advance(head, sealed);
    return Buffer.concat([head, sealed, this.#chainHash]);
  }

  /** Checks and decrypts the frames, up to the one of kind end. */
  async *openAll(id: string, take: (bytes: number) => Promise<Buffer>): AsyncGenerator<CompressedFrame> {
    for (let frame: CompressedFrame | undefined; frame?.kind !== END_FRAME;)
      yield (frame = await this.#open(id, take));
  }

  async #open(id: string, take: (bytes: number) => Promise<Buffer>): Promise<CompressedFrame> {
    const head = await take(FRAME_HEAD_BYTES);
    const kind = head[0]!;
    const plainBytes = head.readUInt32BE(1);
    const sealedBytes = head.readUInt32BE(5);
    // Incompressible bytes get a little larger, so the sealed size has its own limit.
    if (
      (kind !== ROWS_FRAME && kind !== END_FRAME) ||
      plainBytes > PLAIN_BYTES_MAX ||
      sealedBytes > compressedBytesMax(plainBytes)
    )
      throw new BackupCorruptError(id, "a frame of its data is invalid");
    const sealed = await take(sealedBytes);
    const chain = await take(HASH_BYTES);
    const number = this.#frameNumber;
    this.#advance(head, sealed);
    if (!timingSafeEqual(chain, this.#chainHash)) throw new BackupCorruptError(id, "its data were changed");
    const packed = this.key === undefined ? sealed : this.#decrypt(id, this.key, kind, sealed, number);
    return { kind, plainBytes, compressed: packed };
  }

  #advance(head: Uint8Array, sealed: Uint8Array): void {
    this.#chainHash = createHash("sha256").update(this.#chainHash).update(head).update(sealed).digest();
    this.#frameNumber += 1n;
  }

  #encrypt(key: Uint8Array, kind: number, packed: Uint8Array): Buffer {
    const cipher = createCipheriv("aes-256-gcm", key, nonce(this.#frameNumber));
    cipher.setAAD(this.#additionalData(kind, this.#frameNumber));
    return Buffer.concat([cipher.update(packed), cipher.final(), cipher.getAuthTag()]);
  }

  #decrypt(id: string, key: Uint8Array, kind: number, sealed: Uint8Array, number: bigint): Buffer {
    if (sealed.length < TAG_BYTES) throw new BackupCorruptError(id, "a frame of its data is invalid");
    const decipher = createDecipheriv("aes-256-gcm", key, nonce(number), { authTagLength: TAG_BYTES });
    decipher.setAAD(this.#additionalData(kind, number));
    decipher.setAuthTag(sealed.subarray(sealed.length - TAG_BYTES));
    try {
      return Buffer.concat([
        decipher.update(sealed.subarray(0, sealed.length - TAG_BYTES)),
        decipher.final(),
      ]);
    } catch {
      throw new BackupKeyError(
        id,
        "it cannot be decrypted: the key is another one, or its data were changed",
      );
    }
  }

  #additionalData(kind: number, number: bigint): Buffer {
    return Buffer.concat([this.#headHash, nonce(number), Buffer.from([kind])]);
  }
}

/**
 * The number of the frame. Other files use the same nonces, which is safe because each file has its own key.
 */
function nonce(number: bigint): Buffer {
  const bytes = Buffer.alloc(12);
  bytes.writeBigUInt64BE(number, 4);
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

/** Reads exact numbers of bytes from a stream. Closing it ends the stream. */
class ExactReader implements AsyncDisposable {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #buffered: Buffer = Buffer.alloc(0);

  constructor(content: AsyncIterable<Uint8Array>) {
    this.#chunks = content[Symbol.asyncIterator]();
  }

  /** @returns A copy, or `undefined` if the stream ends before. */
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
    const all = parts.length === 1 ? this.#buffered : Buffer.concat(parts, availableBytes);
    this.#buffered = all.subarray(bytes);
    return all.subarray(0, bytes);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return?.();
  }
}

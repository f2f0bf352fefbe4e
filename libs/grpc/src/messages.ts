import { gunzipSync, inflateSync } from "node:zlib";
import { compactLastChunk, messageOf } from "@quorate/base";

/**
 * The number of bytes by which a gRPC message may exceed the request size limit, as in etcd. A larger message
 * is rejected with RESOURCE_EXHAUSTED.
 */
export const MESSAGE_OVERHEAD_BYTES = 512 * 1024;

/** The size of the prefix of each gRPC message: a one-byte compression flag and a four-byte length. */
export const PREFIX_BYTES = 5;

/** The first byte of the prefix of a compressed message. */
const COMPRESSED_FLAG = 1;

/** Why a gRPC message can't be read. `detail` is the error text that grpc-go would use. */
export interface MessageFault {
  readonly code: "message-too-large" | "unreadable-message" | "unimplemented";
  readonly detail: string;
}

/** Returns grpc-go's error text for a message that is too large. */
export function tooLargeText(length: number, bytesMax: number): string {
  return `grpc: received message larger than max (${length} vs. ${bytesMax})`;
}

/** The compressions that this server can read, for `grpc-accept-encoding`. */
export const ACCEPTED_ENCODINGS = "identity,deflate,gzip";

type Decompress = (bytes: Uint8Array, options: { readonly maxOutputLength: number }) => Uint8Array;

const DECOMPRESSORS: ReadonlyMap<string, Decompress> = new Map([
  ["gzip", gunzipSync],
  ["deflate", inflateSync],
]);

/**
 * Returns an error description if the `grpc-encoding` is unknown. As in grpc-go, an unknown encoding fails
 * the call even if no message is compressed.
 */
export function encodingFault(encoding: string): MessageFault | undefined {
  if (encoding === "" || encoding === "identity" || DECOMPRESSORS.has(encoding)) return undefined;
  return {
    code: "unimplemented",
    detail: `grpc: Decompressor is not installed for grpc-encoding "${encoding}"`,
  };
}

/**
 * Reads messages from the chunks of one stream. A message that is too long is refused as soon as its length
 * is known.
 */
export class MessageReader {
  #chunks: Uint8Array[] = [];
  #bufferedBytes = 0;

  /**
   * @param encoding The sender's `grpc-encoding`, which the caller has validated with {@link encodingFault}.
   * @param bytesMax The maximum size of a message.
   */
  constructor(
    private readonly encoding: string,
    private readonly bytesMax: number,
  ) {}

  /** True if only a part of the next message has arrived. */
  get isPartial(): boolean {
    return this.#bufferedBytes > 0;
  }

  /** How many bytes of the incomplete message have arrived. */
  get partialBytes(): number {
    return this.#bufferedBytes;
  }

  /** The size of the incomplete message with its prefix, or 0 until the prefix has arrived. */
  get announcedBytes(): number {
    return this.#bufferedBytes < PREFIX_BYTES
      ? 0
      : PREFIX_BYTES + this.#contiguousBytes(PREFIX_BYTES).readUInt32BE(1);
  }

  push(chunk: Uint8Array): void {
    this.#chunks.push(chunk);
    this.#bufferedBytes += chunk.length;
  }

  /** Merges small chunks to save memory. Call it after a `push` that has left a message incomplete. */
  compact(): void {
    compactLastChunk(this.#chunks);
  }

  /** Returns a copy of the next message, or `undefined` if that message is still incomplete. */
  next(): Uint8Array | MessageFault | undefined {
    if (this.#bufferedBytes < PREFIX_BYTES) return undefined;
    const prefix = this.#contiguousBytes(PREFIX_BYTES);
    const length = prefix.readUInt32BE(1);
    if (length > this.bytesMax)
      return { code: "message-too-large", detail: tooLargeText(length, this.bytesMax) };
    const end = PREFIX_BYTES + length;
    if (this.#bufferedBytes < end) return undefined;
    const buffer = this.#contiguousBytes(end);
    const message = buffer.subarray(PREFIX_BYTES, end);
    if (buffer.length > end) this.#chunks[0] = buffer.subarray(end);
    else this.#chunks.shift();
    this.#bufferedBytes -= end;
    const compressionFlag = prefix[0]!;
    if (compressionFlag === 0) return new Uint8Array(message);
    if (compressionFlag === COMPRESSED_FLAG) return this.#decompress(message);
    return {
      code: "unreadable-message",
      detail: `grpc: received unexpected payload format ${compressionFlag}`,
    };
  }

  /** Returns the first chunk. If that chunk is shorter than `minLength`, all chunks are joined first. */
  #contiguousBytes(minLength: number): Buffer {
    const [first] = this.#chunks;
    if (first === undefined || first.length < minLength) this.#chunks = [Buffer.concat(this.#chunks)];
    const { buffer, byteOffset, length } = this.#chunks[0]!;
    return Buffer.from(buffer, byteOffset, length);
  }

  #decompress(message: Uint8Array): Uint8Array | MessageFault {
    const decompress = DECOMPRESSORS.get(this.encoding);
    if (decompress === undefined)
      return {
        code: "unreadable-message",
        detail: "grpc: compressed flag set with identity or empty encoding",
      };
    try {
      return decompress(message, { maxOutputLength: this.bytesMax });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ERR_BUFFER_TOO_LARGE")
        return { code: "message-too-large", detail: tooLargeText(this.bytesMax + 1, this.bytesMax) };
      return {
        code: "unreadable-message",
        detail: `grpc: failed to decompress the received message: ${messageOf(error)}`,
      };
    }
  }
}

/** Returns a copy of the message with the 5-byte gRPC prefix in front. */
export function frameMessage(message: Uint8Array): Uint8Array {
  const frame = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
  writePrefix(frame, 0, message.length);
  frame.set(message, PREFIX_BYTES);
  return frame;
}

/** Returns the prefix of a message of `length` bytes. */
export function createPrefix(length: number): Uint8Array {
  const prefix = new Uint8Array(PREFIX_BYTES);
  writePrefix(prefix, 0, length);
  return prefix;
}

export function writePrefix(target: Uint8Array, offset: number, length: number): void {
  target[offset] = 0;
  target[offset + 1] = length >>> 24;
  target[offset + 2] = length >>> 16;
  target[offset + 3] = length >>> 8;
  target[offset + 4] = length;
}

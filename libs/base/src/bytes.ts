/**
 * Compares two byte strings lexicographically, as unsigned bytes. The result is negative, zero or positive if
 * `a` sorts before, equal to or after `b`. All keys are ordered this way.
 */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0;
}

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

/**
 * Copies bytes that must outlive their buffer, which may be reused. `slice` is not enough, because it doesn't
 * copy a `Buffer`, and most bytes from the network and from RocksDB are a `Buffer`.
 */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  return Buffer.from(bytes);
}

/** Concatenates byte arrays into newly allocated memory, which never comes from Node's shared buffer pool. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const joined = new Uint8Array(length);
  let offset = 0;
  for (const part of parts) {
    joined.set(part, offset);
    offset += part.length;
  }
  return joined;
}

/** The smallest byte string after `key`: `key` with a zero byte appended. */
export function successorOf(key: Uint8Array): Uint8Array {
  const nextKey = new Uint8Array(key.length + 1);
  nextKey.set(key);
  return nextKey;
}

/** Returns the first key after all keys with this prefix, or `undefined` if no key comes after them. */
export function afterPrefix(prefix: Uint8Array): Uint8Array | undefined {
  const length = prefix.findLastIndex((byte) => byte < 0xff) + 1;
  if (length === 0) return undefined;
  const firstKeyAfterPrefix = new Uint8Array(prefix.subarray(0, length));
  firstKeyAfterPrefix[length - 1]! += 1;
  return firstKeyAfterPrefix;
}

export function utf8(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, "utf8"));
}

export function decodeUtf8(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("utf8");
}

/**
 * Byte arrays up to this length are converted to a string byte by byte, which is faster than creating a
 * `Buffer` for them.
 */
const BYTEWISE_CONVERSION_LENGTH_MAX = 40;

/**
 * Converts bytes to a string with one character (0 to 255) per byte. Such strings are ordered like the bytes
 * under `<`, can be keys of a `Map`, and need a quarter of the memory of a small `Uint8Array`.
 */
export function binaryString(bytes: Uint8Array): string {
  if (bytes.length <= BYTEWISE_CONVERSION_LENGTH_MAX)
    return String.fromCharCode.apply(null, bytes as unknown as number[]);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1");
}

export function binaryStringToBytes(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, "latin1"));
}

export function bytesToHex(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("hex");
}

/**
 * Received chunks are merged up to this size, because the JavaScript object of a smaller chunk takes more
 * memory than its bytes.
 */
const SMALL_CHUNK_BYTES = 1024;
/**
 * The chunks that resulted from a merge. Their buffers have spare capacity, so that appending a byte doesn't
 * copy the whole chunk again.
 */
const GROWABLE_CHUNKS = new WeakSet<Uint8Array>();

/**
 * Reduces the memory that the last of `chunks` holds while the rest of a message arrives. A small chunk is
 * merged with the chunk before it, or copied out of its much larger buffer. This is needed because the sender
 * controls the chunk sizes. A chunk may be a single byte, and still keep a whole read buffer of the socket
 * alive.
 */
export function compactLastChunk(chunks: Uint8Array[]): void {
  const previousChunk = chunks.at(-2);
  const lastChunk = chunks.at(-1);
  if (lastChunk === undefined) return;
  if (previousChunk !== undefined && previousChunk.length + lastChunk.length <= SMALL_CHUNK_BYTES) {
    chunks.splice(-2, 2, mergeChunks(previousChunk, lastChunk));
  } else if (lastChunk.buffer.byteLength > 8 * lastChunk.length) {
    const copy = Buffer.allocUnsafeSlow(lastChunk.length);
    copy.set(lastChunk);
    chunks[chunks.length - 1] = copy;
  }
}

function mergeChunks(first: Uint8Array, second: Uint8Array): Uint8Array {
  const length = first.length + second.length;
  const hasCapacity = GROWABLE_CHUNKS.delete(first) && length <= first.buffer.byteLength;
  const merged = Buffer.from(
    hasCapacity ? first.buffer : new ArrayBuffer(Math.min(2 * length, SMALL_CHUNK_BYTES)),
    0,
    length,
  );
  if (!hasCapacity) merged.set(first);
  merged.set(second, first.length);
  GROWABLE_CHUNKS.add(merged);
  return merged;
}

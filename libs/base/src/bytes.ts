/**
 * Compares unsigned bytes: negative, zero or positive if `a` comes before, equals or comes after `b`. All keys are
 * ordered this way.
 */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0;
}

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

/**
 * Copies bytes that are used later, when their memory may have other content. `slice` doesn't copy a `Buffer`, and most
 * bytes from the network and from RocksDB are one.
 */
export function copyOf(bytes: Uint8Array): Uint8Array {
  return Buffer.from(bytes);
}

/** Joins the parts into new memory, never from a shared pool. */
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
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

/** Returns the first key after all keys with this prefix, or `undefined` if no key comes after them. */
export function afterPrefix(prefix: Uint8Array): Uint8Array | undefined {
  const length = prefix.findLastIndex((byte) => byte < 0xff) + 1;
  if (length === 0) return undefined;
  const after = new Uint8Array(prefix.subarray(0, length));
  after[length - 1]! += 1;
  return after;
}

export function utf8(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, "utf8"));
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("utf8");
}

/** Up to this length, making a `Buffer` takes longer than converting the bytes one by one. */
const SHORT_BYTES_MAX = 40;

/**
 * Converts bytes to a string with one character (0 to 255) per byte. Such strings are ordered like the bytes under
 * `<`, can be keys of a `Map`, and need a quarter of the memory of a small `Uint8Array`.
 */
export function binaryString(bytes: Uint8Array): string {
  if (bytes.length <= SHORT_BYTES_MAX) return String.fromCharCode.apply(null, bytes as unknown as number[]);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1");
}

export function bytesOfBinaryString(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, "latin1"));
}

export function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("hex");
}

/** Smaller pieces cost more as objects than as bytes. */
const SMALL_PIECE_BYTES = 1024;
/** Joined pieces, whose memory has room behind them. Without that room, each further byte would copy the whole piece again. */
const GROWING = new WeakSet<Uint8Array>();

/**
 * Makes the last of `pieces` cheap to keep while the rest of a message is awaited. A sender chooses their sizes: a piece may be one
 * byte, and may keep a whole chunk of its socket in memory.
 */
export function compactLast(pieces: Uint8Array[]): void {
  const before = pieces.at(-2);
  const last = pieces.at(-1);
  if (last === undefined) return;
  if (before !== undefined && before.length + last.length <= SMALL_PIECE_BYTES) {
    pieces.splice(-2, 2, joined(before, last));
  } else if (last.buffer.byteLength > 8 * last.length) {
    const copy = Buffer.allocUnsafeSlow(last.length);
    copy.set(last);
    pieces[pieces.length - 1] = copy;
  }
}

function joined(first: Uint8Array, second: Uint8Array): Uint8Array {
  const length = first.length + second.length;
  const hasRoom = GROWING.delete(first) && length <= first.buffer.byteLength;
  const whole = Buffer.from(
    hasRoom ? first.buffer : new ArrayBuffer(Math.min(2 * length, SMALL_PIECE_BYTES)),
    0,
    length,
  );
  if (!hasRoom) whole.set(first);
  whole.set(second, first.length);
  GROWING.add(whole);
  return whole;
}

const TWO_TO_31 = 0x8000_0000;

/** A growing byte sequence. It is reused for every batch, so that its memory is allocated once. */
export class ByteWriter {
  #bytes: Uint8Array;
  #length = 0;

  constructor(capacity = 4096) {
    this.#bytes = new Uint8Array(capacity);
  }

  get length(): number {
    return this.#length;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#length++] = value;
  }

  /** Writes a non-negative safe integer in 1 to 8 bytes, least significant seven bits first. */
  varint(value: number): void {
    this.#reserve(8);
    let remaining = value;
    // Bit operations work on 32 bits only, so larger numbers are divided first.
    while (remaining >= TWO_TO_31) {
      this.#bytes[this.#length++] = (remaining % 128) | 0x80;
      remaining = Math.floor(remaining / 128);
    }
    while (remaining >= 0x80) {
      this.#bytes[this.#length++] = (remaining & 0x7f) | 0x80;
      remaining >>>= 7;
    }
    this.#bytes[this.#length++] = remaining;
  }

  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  /** The bytes [from, to) without a copy: valid until the next write. */
  view(from: number, to: number): Uint8Array {
    return this.#bytes.subarray(from, to);
  }

  /** Empties the writer. The buffer is reused unless it has grown beyond `keepBytesMax`. */
  reset(keepBytesMax: number): void {
    this.#length = 0;
    if (this.#bytes.length > keepBytesMax) this.#bytes = new Uint8Array(4096);
  }

  #reserve(additionalBytes: number): void {
    const requiredBytes = this.#length + additionalBytes;
    if (requiredBytes <= this.#bytes.length) return;
    const largerBuffer = new Uint8Array(Math.max(requiredBytes, this.#bytes.length * 2));
    largerBuffer.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = largerBuffer;
  }
}

/** Returns how many bytes `value` takes as a varint. */
export function varintBytes(value: number): number {
  let bytes = 1;
  for (let remaining = value; remaining >= 0x80; remaining = Math.floor(remaining / 0x80)) bytes += 1;
  return bytes;
}

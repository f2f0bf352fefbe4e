/** The length of gRPC's prefix before each message: a flag and four bytes for the message's length. */
export const PREFIX_BYTES = 5;

export function frame(message: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
  framed[0] = 0;
  framed.writeUInt32BE(message.length, 1);
  framed.set(message, PREFIX_BYTES);
  return framed;
}

/** Splits the chunks of a gRPC stream into messages. Chunks and messages are borrowed. */
export class Frames {
  readonly #onMessage: (message: Buffer) => void;
  /** The received part of an incomplete message, with its prefix. */
  #memory = Buffer.allocUnsafeSlow(1024);
  #kept = 0;

  constructor(onMessage: (message: Buffer) => void) {
    this.#onMessage = onMessage;
  }

  push(chunk: Buffer): void {
    let at = 0;
    while (this.#kept > 0) {
      const missing = this.#missing();
      if (missing === 0) {
        this.#onMessage(this.#memory.subarray(PREFIX_BYTES, this.#kept));
        this.#kept = 0;
        break;
      }
      if (at === chunk.length) return;
      at += this.#keep(chunk, at, Math.min(chunk.length, at + missing));
    }
    while (chunk.length - at >= PREFIX_BYTES) {
      const end = at + PREFIX_BYTES + chunk.readUInt32BE(at + 1);
      if (end > chunk.length) break;
      this.#onMessage(chunk.subarray(at + PREFIX_BYTES, end));
      at = end;
    }
    if (at < chunk.length) this.#keep(chunk, at, chunk.length);
  }

  /** Returns the missing bytes of the prefix, or of the message if the prefix is complete. */
  #missing(): number {
    if (this.#kept < PREFIX_BYTES) return PREFIX_BYTES - this.#kept;
    return PREFIX_BYTES + this.#memory.readUInt32BE(1) - this.#kept;
  }

  #keep(chunk: Buffer, from: number, to: number): number {
    const bytes = this.#kept + to - from;
    if (bytes > this.#memory.length) {
      // A long message gets its memory at once, because growing in steps would copy it again and again.
      const larger = Buffer.allocUnsafeSlow(Math.max(2 * bytes, this.#kept + this.#missing()));
      this.#memory.copy(larger, 0, 0, this.#kept);
      this.#memory = larger;
    }
    chunk.copy(this.#memory, this.#kept, from, to);
    this.#kept = bytes;
    return to - from;
  }
}

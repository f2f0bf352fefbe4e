import { BufferWriter, Writer } from "protobufjs/minimal";

/** The largest buffer that is kept for reuse. */
const REUSED_BYTES_MAX = 16 * 1024 * 1024;
const EMPTY = new Uint8Array(0);

/** The buffer that an earlier writer has left for the next one. */
let spareBuffer: Uint8Array | undefined;

/**
 * A protobuf writer that reuses the buffer of the previous writer. The default writer of protobufjs starts
 * with 128 bytes and doubles its buffer, copying everything each time. With that writer, a batch of 300 KB
 * leaves 1.5 MB of garbage, and collecting the garbage takes a seventh of a leader's time.
 */
export class RecycledWriter extends BufferWriter {
  constructor() {
    super();
    if (spareBuffer === undefined) return;
    this.buf = spareBuffer;
    // Takes the buffer exclusively, because another writer may start before this one finishes.
    spareBuffer = undefined;
  }

  /**
   * Grows the buffer if needed. protobufjs calls this before it writes `bytes` more. It is overridden because
   * the original method computes a negative size for buffers of 1 GiB or more.
   */
  _reserve(bytes: number): void {
    const requiredBytes = this.pos + bytes;
    if (requiredBytes <= this.buf.length) return;
    const largerBuffer = Buffer.allocUnsafe(Math.max(requiredBytes, this.buf.length * 2));
    largerBuffer.set(this.buf.subarray(0, this.pos));
    this.buf = largerBuffer;
    this.view = null;
  }

  /** Returns a copy of the encoded message. The writer can't be used afterwards. */
  override finish(): Uint8Array {
    const bytes = super.finish();
    this.#release();
    return bytes;
  }

  /** Returns the bytes without a copy. They are valid until the next message is encoded. */
  finishWithoutCopy(): Uint8Array {
    const bytes = this.buf.subarray(0, this.pos);
    this.#release();
    return bytes;
  }

  #release(): void {
    if (this.buf.length <= REUSED_BYTES_MAX && this.buf.length > (spareBuffer?.length ?? 0))
      spareBuffer = this.buf;
    this.buf = EMPTY;
    this.view = null;
    this.pos = 0;
  }
}

/**
 * Makes the generated protobuf code use {@link RecycledWriter}. That code calls `Writer.create` for each
 * message, so this replaces that function.
 */
export function recycleWriters(): void {
  Writer.create = () => new RecycledWriter();
}

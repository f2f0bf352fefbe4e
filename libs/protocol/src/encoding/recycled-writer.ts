import { BufferWriter, Writer } from "protobufjs/minimal";

/** The largest buffer that is kept for reuse. */
const REUSED_BYTES_MAX = 16 * 1024 * 1024;
const EMPTY = new Uint8Array(0);

let spareBuffer: Uint8Array | undefined;

/**
 * A writer that reuses the buffer of the last one. The original writer starts with 128 bytes and doubles
 * them, copying everything each time. A batch of 300 KB left 1.5 MB of garbage, and collecting it took a
 * seventh of a leader's time.
 */
export class RecycledWriter extends BufferWriter {
  constructor() {
    super();
    if (spareBuffer === undefined) return;
    this.buf = spareBuffer;
    spareBuffer = undefined; // another writer may start before this one finishes
  }

  /**
   * protobufjs calls this before it writes `bytes` more. Its own version computes a negative size from 1 GiB
   * on.
   */
  _reserve(bytes: number): void {
    const needed = this.pos + bytes;
    if (needed <= this.buf.length) return;
    const grown = Buffer.allocUnsafe(Math.max(needed, this.buf.length * 2));
    grown.set(this.buf.subarray(0, this.pos));
    this.buf = grown;
    this.view = null;
  }

  /** Returns a copy. The writer can't be used afterwards. */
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

/** Makes the generated code use recycled writers. It asks protobufjs for a new writer for each message. */
export function recycleWriters(): void {
  Writer.create = () => new RecycledWriter();
}

import type { Duplex } from "node:stream";
import { CHUNK_BYTES, type ChunkPool } from "@quorate/base";
import { FRAME_HEAD_BYTES, writeFrameHead } from "./frames";

/** Called when the socket has written some bytes, or has failed to. */
export type WriteCallback = (error?: Error | null) => void;

/** DATA frames wait while the socket buffers more than this. */
const BUFFERED_BYTES_MAX = 256 * 1024;
/**
 * A client is disconnected when this many bytes wait in its socket buffer. Only DATA frames are subject to
 * backpressure, so other frames could otherwise pile up without a limit.
 */
const UNREAD_BYTES_MAX = 64 * 1024 * 1024;
/**
 * The largest payload that is copied into the shared write buffer. A larger payload gets its own socket
 * write, which is cheaper than copying.
 */
const COPIED_BYTES_MAX = 4 * 1024;

/** Writes frames to the socket. Frames of one turn of the event loop share a system call. */
export class Http2FrameWriter {
  #writeBuffer: Buffer | undefined;
  #usedBytes = 0;
  #isFlushScheduled = false;
  #isCorked = false;

  constructor(
    private readonly socket: Duplex,
    private readonly chunks: ChunkPool,
    /** Called when DATA frames can be sent again. */
    onDrain: () => void,
  ) {
    socket.on("drain", onDrain);
  }

  /** True if the socket's buffer is full, so that DATA frames must wait until the client has read more. */
  get isFull(): boolean {
    return this.socket.writableLength > BUFFERED_BYTES_MAX;
  }

  /** True if so much output is unread that the client must be disconnected. */
  get isStuck(): boolean {
    return this.socket.writableLength > UNREAD_BYTES_MAX;
  }

  /**
   * Writes one frame.
   *
   * @param onSent Called when the socket has written the payload and everything before it, so the payload's
   *   memory may be reused. Without this callback, a payload of up to 4 KiB is copied and may be reused at
   *   once, and a larger payload must never be modified.
   */
  frame(type: number, flags: number, streamId: number, payload: Uint8Array, onSent?: WriteCallback): void {
    if (!this.#isFlushScheduled) process.nextTick(this.#runScheduledFlush);
    this.#isFlushScheduled = true;
    // A payload with an `onSent` callback is never copied. The payload may be the last part of a larger
    // buffer, which the callback releases. The socket may still hold earlier parts of that buffer, so the
    // callback must wait for a real socket write.
    const isCopied = payload.length <= COPIED_BYTES_MAX && onSent === undefined;
    const chunk = this.#writeBufferWithSpace(FRAME_HEAD_BYTES + (isCopied ? payload.length : 0));
    writeFrameHead(chunk, this.#usedBytes, payload.length, type, flags, streamId);
    this.#usedBytes += FRAME_HEAD_BYTES;
    if (!isCopied) {
      this.#cork();
      this.#flushWriteBuffer();
      this.#write(payload, onSent);
      return;
    }
    chunk.set(payload, this.#usedBytes);
    this.#usedBytes += payload.length;
  }

  flush(): void {
    this.#flushWriteBuffer();
    if (!this.#isCorked) return;
    this.#isCorked = false;
    this.socket.uncork();
  }

  readonly #runScheduledFlush = (): void => {
    this.#isFlushScheduled = false;
    this.flush();
  };

  /**
   * Corks the socket, so that several writes share a system call. A single write is cheaper without corking,
   * so the socket is corked only on demand.
   */
  #cork(): void {
    if (this.#isCorked) return;
    this.#isCorked = true;
    this.socket.cork();
  }

  #writeBufferWithSpace(bytes: number): Buffer {
    if (this.#usedBytes + bytes > CHUNK_BYTES) {
      this.#cork();
      this.#flushWriteBuffer();
    }
    return (this.#writeBuffer ??= this.chunks.take());
  }

  #flushWriteBuffer(): void {
    const chunk = this.#writeBuffer;
    if (chunk === undefined) return;
    const filledPart = chunk.subarray(0, this.#usedBytes);
    this.#writeBuffer = undefined;
    this.#usedBytes = 0;
    // The buffer comes from a pool. If it is less than half full and the socket has a backlog, its bytes are
    // copied and it is released at once. Otherwise each small write to a slow client would hold a whole
    // pooled buffer.
    if (filledPart.length * 2 < CHUNK_BYTES && this.socket.writableLength > 0) {
      this.#write(Buffer.from(filledPart), undefined);
      return this.chunks.release(chunk);
    }
    this.#write(filledPart, (error) => {
      if (error == null) this.chunks.release(chunk);
    });
  }

  #write(bytes: Uint8Array, onSent: WriteCallback | undefined): void {
    if (this.socket.writable) this.socket.write(bytes, onSent);
    else if (onSent !== undefined) process.nextTick(onSent, new Error("The connection is closed"));
  }
}

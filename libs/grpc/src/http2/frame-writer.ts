import type { Duplex } from "node:stream";
import { CHUNK_BYTES, type ChunkPool } from "@quorate/base";
import { FRAME_HEAD_BYTES, writeFrameHead } from "./frames";

/** Called when the socket has written some bytes, or has failed to. */
export type WriteCallback = (error?: Error | null) => void;

/** DATA frames wait while the socket buffers more than this. */
const BUFFERED_BYTES_MAX = 256 * 1024;
/**
 * A client with this many unread bytes is disconnected. Only DATA frames wait for the client, so the other
 * frames could pile up without a limit.
 */
const UNREAD_BYTES_MAX = 64 * 1024 * 1024;
/** Larger payloads get a write of their own, which is cheaper than copying them. */
const COPIED_BYTES_MAX = 4 * 1024;

/** Writes frames to the socket. Frames of one turn of the event loop share a system call. */
export class Http2FrameWriter {
  #chunk: Buffer | undefined;
  #usedBytes = 0;
  #isFlushDue = false;
  #isCorked = false;

  constructor(
    private readonly socket: Duplex,
    private readonly chunks: ChunkPool,
    /** Called when DATA frames can be sent again. */
    drained: () => void,
  ) {
    socket.on("drain", drained);
  }

  /** True if DATA frames must wait for the client. */
  get isFull(): boolean {
    return this.socket.writableLength > BUFFERED_BYTES_MAX;
  }

  /** True if the client has to be disconnected because it doesn't read. */
  get isStuck(): boolean {
    return this.socket.writableLength > UNREAD_BYTES_MAX;
  }

  /**
   * @param sent Called when the socket has written the payload and everything before it, so the memory may be
   *   reused. Without it, a payload of up to 4 KiB is copied and may be reused at once; a larger one must
   *   never change.
   */
  frame(type: number, flags: number, stream: number, payload: Uint8Array, sent?: WriteCallback): void {
    if (!this.#isFlushDue) process.nextTick(this.#flushDue);
    this.#isFlushDue = true;
    // `sent` releases a whole buffer. The socket may still hold its earlier parts, so `sent` must wait for a
    // real write after them.
    const isCopied = payload.length <= COPIED_BYTES_MAX && sent === undefined;
    const chunk = this.#chunkWithSpace(FRAME_HEAD_BYTES + (isCopied ? payload.length : 0));
    writeFrameHead(chunk, this.#usedBytes, payload.length, type, flags, stream);
    this.#usedBytes += FRAME_HEAD_BYTES;
    if (!isCopied) {
      this.#cork();
      this.#writeChunk();
      this.#write(payload, sent);
      return;
    }
    chunk.set(payload, this.#usedBytes);
    this.#usedBytes += payload.length;
  }

  flush(): void {
    this.#writeChunk();
    if (!this.#isCorked) return;
    this.#isCorked = false;
    this.socket.uncork();
  }

  readonly #flushDue = (): void => {
    this.#isFlushDue = false;
    this.flush();
  };

  /** Corks the socket. Only several writes need this, and a single one costs less without it. */
  #cork(): void {
    if (this.#isCorked) return;
    this.#isCorked = true;
    this.socket.cork();
  }

  #chunkWithSpace(bytes: number): Buffer {
    if (this.#usedBytes + bytes > CHUNK_BYTES) {
      this.#cork();
      this.#writeChunk();
    }
    return (this.#chunk ??= this.chunks.take());
  }

  #writeChunk(): void {
    const chunk = this.#chunk;
    if (chunk === undefined) return;
    const used = chunk.subarray(0, this.#usedBytes);
    this.#chunk = undefined;
    this.#usedBytes = 0;
    // A small remainder that must wait is copied, so that a slow connection doesn't keep a whole chunk for
    // each.
    if (used.length * 2 < CHUNK_BYTES && this.socket.writableLength > 0) {
      this.#write(Buffer.from(used), undefined);
      return this.chunks.release(chunk);
    }
    this.#write(used, (error) => {
      if (error == null) this.chunks.release(chunk);
    });
  }

  #write(bytes: Uint8Array, sent: WriteCallback | undefined): void {
    if (this.socket.writable) this.socket.write(bytes, sent);
    else if (sent !== undefined) process.nextTick(sent, new Error("The connection is closed"));
  }
}

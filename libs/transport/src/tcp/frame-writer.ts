import type { Writable } from "node:stream";
import { CHUNK_BYTES, ChunkPool } from "@quorate/base";
import type { Headers } from "../transport";

/**
 * The size of a frame's head: the length of the rest of the frame, and the lengths of subject, reply subject
 * and headers.
 */
export const HEAD_BYTES = 4 + 2 + 2 + 4;
/** A character needs at most this many bytes in UTF-8. */
const CHARACTER_BYTES_MAX = 3;

/** The pool of write buffers, which all connections of the process share. */
const chunkPool = new ChunkPool();

/**
 * Writes messages to a socket as frames. The messages of one turn of the event loop are batched into one
 * system call.
 */
export class FrameWriter {
  /** The pooled buffer that collects the frames for the next write to the socket. */
  #chunk: Buffer | undefined;
  #usedChunkBytes = 0;

  constructor(private readonly socket: Writable) {}

  write(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined = "",
    headers: Headers | undefined,
  ): void {
    const headerText = headers === undefined ? "" : JSON.stringify(headers);
    const characterCount = subject.length + reply.length + headerText.length;
    const frameBytesMax = HEAD_BYTES + characterCount * CHARACTER_BYTES_MAX + payload.length;
    const isLarge = frameBytesMax > CHUNK_BYTES;
    if (isLarge || this.#usedChunkBytes + frameBytesMax > CHUNK_BYTES) this.#writeChunk();
    const targetBuffer = isLarge ? Buffer.allocUnsafe(frameBytesMax) : (this.#chunk ??= this.#startChunk());
    const frameStart = isLarge ? 0 : this.#usedChunkBytes;
    let offset = frameStart + HEAD_BYTES;
    const subjectBytes = targetBuffer.write(subject, offset);
    offset += subjectBytes;
    const replyBytes = reply === "" ? 0 : targetBuffer.write(reply, offset);
    offset += replyBytes;
    const headerBytes = headerText === "" ? 0 : targetBuffer.write(headerText, offset);
    offset += headerBytes;
    targetBuffer.set(payload, offset);
    offset += payload.length;
    targetBuffer.writeUInt32BE(offset - frameStart - 4, frameStart);
    targetBuffer.writeUInt16BE(subjectBytes, frameStart + 4);
    targetBuffer.writeUInt16BE(replyBytes, frameStart + 6);
    targetBuffer.writeUInt32BE(headerBytes, frameStart + 8);
    if (isLarge) this.socket.write(targetBuffer.subarray(0, offset));
    else this.#usedChunkBytes = offset;
  }

  #startChunk(): Buffer {
    process.nextTick(this.#writeChunk);
    return chunkPool.take();
  }

  readonly #writeChunk = (): void => {
    const chunk = this.#chunk;
    if (chunk === undefined) return;
    this.#chunk = undefined;
    this.socket.write(chunk.subarray(0, this.#usedChunkBytes), (error) => {
      if (error == null) chunkPool.release(chunk);
    });
    this.#usedChunkBytes = 0;
  };
}

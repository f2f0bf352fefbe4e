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
  #chunk: Buffer | undefined;
  #usedBytes = 0;

  constructor(private readonly socket: Writable) {}

  write(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined = "",
    headers: Headers | undefined,
  ): void {
    const headerText = headers === undefined ? "" : JSON.stringify(headers);
    const characterCount = subject.length + reply.length + headerText.length;
    const bytesMax = HEAD_BYTES + characterCount * CHARACTER_BYTES_MAX + payload.length;
    const isLarge = bytesMax > CHUNK_BYTES;
    if (isLarge || this.#usedBytes + bytesMax > CHUNK_BYTES) this.#writeChunk();
    const target = isLarge ? Buffer.allocUnsafe(bytesMax) : (this.#chunk ??= this.#startChunk());
    const start = isLarge ? 0 : this.#usedBytes;
    let offset = start + HEAD_BYTES;
    const subjectBytes = target.write(subject, offset);
    offset += subjectBytes;
    const replyBytes = reply === "" ? 0 : target.write(reply, offset);
    offset += replyBytes;
    const headerBytes = headerText === "" ? 0 : target.write(headerText, offset);
    offset += headerBytes;
    target.set(payload, offset);
    offset += payload.length;
    target.writeUInt32BE(offset - start - 4, start);
    target.writeUInt16BE(subjectBytes, start + 4);
    target.writeUInt16BE(replyBytes, start + 6);
    target.writeUInt32BE(headerBytes, start + 8);
    if (isLarge) this.socket.write(target.subarray(0, offset));
    else this.#usedBytes = offset;
  }

  #startChunk(): Buffer {
    process.nextTick(this.#writeChunk);
    return chunkPool.take();
  }

  readonly #writeChunk = (): void => {
    const chunk = this.#chunk;
    if (chunk === undefined) return;
    this.#chunk = undefined;
    this.socket.write(chunk.subarray(0, this.#usedBytes), (error) => {
      if (error == null) chunkPool.release(chunk);
    });
    this.#usedBytes = 0;
  };
}

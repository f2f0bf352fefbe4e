import { CHUNK_BYTES, releaseWhenSent, type ChunkPool } from "@quorate/base";
import type { SharedMessages } from "./shared-messages";
import { frameMessage, PREFIX_BYTES, createPrefix, writePrefix } from "./messages";

/** An HTTP/2 stream, as far as the writer needs it. */
export interface MessageSink {
  readonly writable: boolean;
  /** @returns False if the writer should wait for "drain" before it writes more. */
  write(bytes: Uint8Array, sent?: (error?: Error | null) => void): boolean;
  on(event: "drain", listener: () => void): unknown;
}

export interface MessageWriterDependencies {
  readonly chunks: ChunkPool;
  /** Called when more can be written after a write returned false. */
  readonly drained: () => void;
}

/**
 * Writes messages to a stream. Small messages share a chunk, so the events of thousands of watchers need only
 * a few writes. A write costs more than everything else that is done for a message.
 */
export class MessageWriter {
  #chunk: Buffer | undefined;
  #usedBytes = 0;
  #isBlocked = false;
  /** True while a message is written only in part. */
  #isInMessage = false;
  /** True after a write returned false: `drained` must be called. */
  #mustCallDrained = false;

  constructor(
    private readonly stream: MessageSink,
    private readonly dependencies: MessageWriterDependencies,
  ) {
    stream.on("drain", () => {
      this.#isBlocked = false;
      if (!this.#mustCallDrained) return;
      this.#mustCallDrained = false;
      dependencies.drained();
    });
  }

  /**
   * Writes one message. Its bytes are read before this returns.
   *
   * @param followingBytes If it is above 0, the next calls complete the message with that many bytes. The
   *   parts of such a message are not copied, and pooled memory is returned once they are sent.
   * @returns False if the caller should wait for `drained`.
   */
  write(message: Uint8Array, followingBytes = 0): boolean {
    if (followingBytes > 0 || this.#isInMessage) return this.#writePart(message, followingBytes);
    const length = PREFIX_BYTES + message.length;
    this.#flushIfFull(length);
    if (length > CHUNK_BYTES) {
      this.#send(frameMessage(message));
    } else {
      const offset = this.#usedBytes + PREFIX_BYTES;
      const chunk = this.#chunkInUse();
      writePrefix(chunk, this.#usedBytes, message.length);
      chunk.set(message, offset);
      this.#usedBytes += length;
    }
    return this.#canContinue();
  }

  /**
   * Writes many messages, until none is left or the reader is too slow. Messages that differ only in their
   * heads are copied in bulk, and their heads are written afterwards. That takes a few nanoseconds for each
   * message instead of most of a microsecond.
   */
  writeShared(messages: SharedMessages): boolean {
    while (messages.remaining > 0) {
      const length = PREFIX_BYTES + messages.nextLength;
      this.#flushIfFull(length);
      if (this.#isBlocked) break;
      if (length > CHUNK_BYTES) {
        const [head] = messages.takeSameLength(1);
        this.#sendLarge(head!, messages.sharedTail);
        continue;
      }
      const heads = messages.takeSameLength(Math.floor((CHUNK_BYTES - this.#usedBytes) / length));
      this.#writeSameLength(heads, messages.sharedTail);
    }
    return this.#canContinue();
  }

  #writePart(part: Uint8Array, followingBytes: number): boolean {
    this.flush();
    if (!this.#isInMessage) this.#send(createPrefix(part.length + followingBytes));
    this.#isInMessage = followingBytes > 0;
    this.#send(part, releaseWhenSent(part));
    return this.#canContinue();
  }

  /** Writes one large message without copying the part that it shares with others. */
  #sendLarge(head: Uint8Array, sharedTail: Uint8Array): void {
    const first = new Uint8Array(PREFIX_BYTES + head.length);
    writePrefix(first, 0, head.length + sharedTail.length);
    first.set(head, PREFIX_BYTES);
    this.#send(first);
    this.#send(sharedTail);
  }

  /** Writes messages of one length. The chunk must have room for them. */
  #writeSameLength(heads: readonly Uint8Array[], sharedTail: Uint8Array): void {
    const chunk = this.#chunkInUse();
    const from = this.#usedBytes;
    const headLength = heads[0]!.length;
    const length = PREFIX_BYTES + headLength + sharedTail.length;
    writePrefix(chunk, from, headLength + sharedTail.length);
    chunk.set(sharedTail, from + PREFIX_BYTES + headLength);
    this.#usedBytes = from + heads.length * length;
    if (heads.length > 1) chunk.fill(chunk.subarray(from, from + length), from + length, this.#usedBytes);
    let offset = from + PREFIX_BYTES;
    for (const head of heads) {
      for (let byte = 0; byte < headLength; byte += 1) chunk[offset + byte] = head[byte]!;
      offset += length;
    }
  }

  #flushIfFull(length: number): void {
    if (this.#usedBytes + length > CHUNK_BYTES) this.flush();
  }

  #chunkInUse(): Buffer {
    if (this.#chunk !== undefined) return this.#chunk;
    queueMicrotask(() => this.flush());
    return (this.#chunk = this.dependencies.chunks.take());
  }

  #canContinue(): boolean {
    if (this.#isBlocked) this.#mustCallDrained = true;
    return !this.#isBlocked;
  }

  /** Sends everything that is written so far. */
  flush(): void {
    const chunk = this.#chunk;
    if (chunk === undefined) return;
    this.#chunk = undefined;
    const { chunks } = this.dependencies;
    const used = chunk.subarray(0, this.#usedBytes);
    this.#usedBytes = 0;
    if (used.length * 2 < CHUNK_BYTES) {
      // Copied, because the chunk would hold all its memory until the client has read these few bytes.
      this.#send(new Uint8Array(used));
      return chunks.release(chunk);
    }
    this.#send(used, (error) => {
      // After an error the socket may still read from the chunk.
      if (error == null) chunks.release(chunk);
    });
  }

  #send(bytes: Uint8Array, sent?: (error?: Error | null) => void): void {
    if (this.stream.writable && !this.stream.write(bytes, sent)) this.#isBlocked = true;
  }
}

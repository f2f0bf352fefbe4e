import { CHUNK_BYTES, releaseWhenSent, type ChunkPool } from "@quorate/base";
import type { SharedMessages } from "./shared-messages";
import { frameMessage, PREFIX_BYTES, createPrefix, writePrefix } from "./messages";

/** The part of an HTTP/2 stream that `MessageWriter` uses. */
export interface MessageSink {
  readonly writable: boolean;
  /** @returns False if the writer should wait for "drain" before it writes more. */
  write(bytes: Uint8Array, sent?: (error?: Error | null) => void): boolean;
  on(event: "drain", listener: () => void): unknown;
}

export interface MessageWriterDependencies {
  /** The pool of reusable write buffers. */
  readonly chunks: ChunkPool;
  /** Called when more can be written after a write returned false. */
  readonly drained: () => void;
}

/**
 * Writes gRPC messages to an HTTP/2 stream. Small messages are batched in one buffer (a chunk), so the events
 * of thousands of watchers need only a few stream writes. A stream write costs more than all other work for a
 * message.
 */
export class MessageWriter {
  #currentChunk: Buffer | undefined;
  #usedBytes = 0;
  #isWaitingForDrain = false;
  /** True while a message that is written in several parts is incomplete. */
  #isMessageIncomplete = false;
  /** True after a write has returned false. The caller then waits for the `drained` callback. */
  #mustCallDrained = false;

  constructor(
    private readonly stream: MessageSink,
    private readonly dependencies: MessageWriterDependencies,
  ) {
    stream.on("drain", () => {
      this.#isWaitingForDrain = false;
      if (!this.#mustCallDrained) return;
      this.#mustCallDrained = false;
      dependencies.drained();
    });
  }

  /**
   * Writes one gRPC message, or one part of a message. A complete message is copied before this method
   * returns.
   *
   * @param followingBytes If above 0, `message` is only a part, and later calls supply this many remaining
   *   bytes. Parts are not copied, and their pooled memory is released once they are sent.
   * @returns False if the caller should wait for the `drained` callback.
   */
  write(message: Uint8Array, followingBytes = 0): boolean {
    if (followingBytes > 0 || this.#isMessageIncomplete) return this.#writePart(message, followingBytes);
    const framedLength = PREFIX_BYTES + message.length;
    this.#flushIfFull(framedLength);
    if (framedLength > CHUNK_BYTES) {
      this.#send(frameMessage(message));
    } else {
      const offset = this.#usedBytes + PREFIX_BYTES;
      const chunk = this.#getOrTakeChunk();
      writePrefix(chunk, this.#usedBytes, message.length);
      chunk.set(message, offset);
      this.#usedBytes += framedLength;
    }
    return this.#checkBackpressure();
  }

  /**
   * Writes messages that differ only in their first bytes (the head) and share the rest (the tail). Stops
   * when no message is left or the stream applies backpressure. The tail is copied in bulk, and each head is
   * filled in afterwards. That takes a few nanoseconds per message instead of almost a microsecond.
   */
  writeShared(messages: SharedMessages): boolean {
    while (messages.remaining > 0) {
      const framedLength = PREFIX_BYTES + messages.nextLength;
      this.#flushIfFull(framedLength);
      if (this.#isWaitingForDrain) break;
      if (framedLength > CHUNK_BYTES) {
        const [head] = messages.takeSameLength(1);
        this.#sendLarge(head!, messages.sharedTail);
        continue;
      }
      const heads = messages.takeSameLength(Math.floor((CHUNK_BYTES - this.#usedBytes) / framedLength));
      this.#writeSameLength(heads, messages.sharedTail);
    }
    return this.#checkBackpressure();
  }

  #writePart(part: Uint8Array, followingBytes: number): boolean {
    this.flush();
    if (!this.#isMessageIncomplete) this.#send(createPrefix(part.length + followingBytes));
    this.#isMessageIncomplete = followingBytes > 0;
    this.#send(part, releaseWhenSent(part));
    return this.#checkBackpressure();
  }

  /** Writes one large message without copying the tail that the message shares with other messages. */
  #sendLarge(head: Uint8Array, sharedTail: Uint8Array): void {
    const prefixAndHead = new Uint8Array(PREFIX_BYTES + head.length);
    writePrefix(prefixAndHead, 0, head.length + sharedTail.length);
    prefixAndHead.set(head, PREFIX_BYTES);
    this.#send(prefixAndHead);
    this.#send(sharedTail);
  }

  /**
   * Writes messages that all have the same length. The current chunk must have room for all of the messages.
   */
  #writeSameLength(heads: readonly Uint8Array[], sharedTail: Uint8Array): void {
    const chunk = this.#getOrTakeChunk();
    const startOffset = this.#usedBytes;
    const headLength = heads[0]!.length;
    const framedLength = PREFIX_BYTES + headLength + sharedTail.length;
    writePrefix(chunk, startOffset, headLength + sharedTail.length);
    chunk.set(sharedTail, startOffset + PREFIX_BYTES + headLength);
    this.#usedBytes = startOffset + heads.length * framedLength;
    if (heads.length > 1)
      chunk.fill(
        chunk.subarray(startOffset, startOffset + framedLength),
        startOffset + framedLength,
        this.#usedBytes,
      );
    let offset = startOffset + PREFIX_BYTES;
    for (const head of heads) {
      for (let byteIndex = 0; byteIndex < headLength; byteIndex += 1)
        chunk[offset + byteIndex] = head[byteIndex]!;
      offset += framedLength;
    }
  }

  #flushIfFull(length: number): void {
    if (this.#usedBytes + length > CHUNK_BYTES) this.flush();
  }

  #getOrTakeChunk(): Buffer {
    if (this.#currentChunk !== undefined) return this.#currentChunk;
    queueMicrotask(() => this.flush());
    return (this.#currentChunk = this.dependencies.chunks.take());
  }

  #checkBackpressure(): boolean {
    if (this.#isWaitingForDrain) this.#mustCallDrained = true;
    return !this.#isWaitingForDrain;
  }

  /** Sends everything that is written so far. */
  flush(): void {
    const chunk = this.#currentChunk;
    if (chunk === undefined) return;
    this.#currentChunk = undefined;
    const { chunks } = this.dependencies;
    const filledPart = chunk.subarray(0, this.#usedBytes);
    this.#usedBytes = 0;
    if (filledPart.length * 2 < CHUNK_BYTES) {
      // The bytes are copied, because otherwise the whole pooled chunk would stay in use until the client has
      // read these few bytes.
      this.#send(new Uint8Array(filledPart));
      return chunks.release(chunk);
    }
    this.#send(filledPart, (error) => {
      // After an error the socket may still read from the chunk, so the chunk is not returned to the pool.
      if (error == null) chunks.release(chunk);
    });
  }

  #send(bytes: Uint8Array, onSent?: (error?: Error | null) => void): void {
    if (this.stream.writable && !this.stream.write(bytes, onSent)) this.#isWaitingForDrain = true;
  }
}

import { JoinedBytes } from "@quorate/base";
import type { AnswerStream } from "../transport";

/**
 * The maximum number of parts that a requester has in flight. The sender keeps this many parts after sending
 * them, because the requester may ask for them again.
 */
export const WINDOW_PARTS = 8;

type SendPart = (part: Uint8Array) => void;

/**
 * Supplies the parts of a deferred response (a large response that the requester fetches part by part) from a
 * stream. Parts are read on demand, and only a sliding window of parts is kept in memory.
 */
export class StreamedParts {
  /** The parts that are in memory, by their index. */
  readonly #parts = new Map<number, { readonly bytes: Uint8Array; isSent: boolean }>();
  readonly #pendingRequestsByIndex = new Map<number, SendPart>();
  /** The number of parts that have been built from the stream so far. */
  #readPartCount = 0;
  #firstUnsentIndex = 0;
  /** The chunks that were read from the stream, and are not in a part yet. */
  #bufferedChunks: Uint8Array[] = [];
  #bufferedBytes = 0;
  /** True while a read from the stream is pending. */
  #isReading = false;
  /** True while `#serveRequests` runs. */
  #isServing = false;

  /** @param ended Called once, when all parts have been sent. */
  constructor(
    private readonly stream: AnswerStream,
    private readonly partBytes: number,
    private readonly ended: () => void,
  ) {}

  readPart(byteOffset: number, send: SendPart): void {
    const index = byteOffset / this.partBytes;
    // A request far ahead of the window is ignored, because serving it would buffer all earlier parts in
    // memory.
    const isWithinReadAhead =
      index >= this.#readPartCount && index < this.#firstUnsentIndex + 2 * WINDOW_PARTS;
    const isValidPartOffset = Number.isInteger(index) && byteOffset < this.stream.length;
    if (!isValidPartOffset || !(isWithinReadAhead || this.#parts.has(index))) return;
    this.#pendingRequestsByIndex.set(index, send);
    this.#serveRequests();
  }

  close(): void {
    this.#pendingRequestsByIndex.clear();
    this.stream.close();
  }

  /**
   * Reads and sends parts until all requests are served or a read is pending. A reentrant call from a
   * synchronous stream callback returns at once, and the running loop continues.
   */
  #serveRequests(): void {
    if (this.#isServing) return;
    this.#isServing = true;
    this.#sendAvailableParts();
    while (this.#pendingRequestsByIndex.size > 0 && !this.#isReading) {
      this.#buildPartOrReadChunk();
      this.#sendAvailableParts();
    }
    this.#isServing = false;
  }

  #sendAvailableParts(): void {
    for (const [index, send] of this.#pendingRequestsByIndex) {
      const part = this.#parts.get(index);
      if (part === undefined) continue;
      this.#pendingRequestsByIndex.delete(index);
      part.isSent = true;
      send(part.bytes);
    }
    while (this.#parts.get(this.#firstUnsentIndex)?.isSent === true) {
      this.#parts.delete(this.#firstUnsentIndex - WINDOW_PARTS);
      this.#firstUnsentIndex += 1;
      if (this.#firstUnsentIndex * this.partBytes >= this.stream.length) this.ended();
    }
  }

  /** Builds the next part from the buffered chunks, or reads another chunk for it. */
  #buildPartOrReadChunk(): void {
    const nextPartBytes = Math.min(this.partBytes, this.stream.length - this.#readPartCount * this.partBytes);
    if (this.#bufferedBytes >= nextPartBytes) {
      const buffered = new JoinedBytes(this.#bufferedChunks);
      this.#parts.set(this.#readPartCount, { bytes: buffered.subarray(0, nextPartBytes), isSent: false });
      this.#readPartCount += 1;
      this.#bufferedBytes -= nextPartBytes;
      // Reading stops as soon as there are enough bytes for a part, so any leftover bytes are in the last
      // chunk.
      const lastChunk = this.#bufferedChunks.at(-1)!;
      this.#bufferedChunks = [lastChunk.subarray(lastChunk.length - this.#bufferedBytes)];
      return;
    }
    this.#isReading = true;
    this.stream.next((chunk) => {
      this.#isReading = false;
      this.#bufferedChunks.push(chunk);
      this.#bufferedBytes += chunk.length;
      this.#serveRequests();
    });
  }
}

import { JoinedBytes } from "@quorate/base";
import type { AnswerStream } from "../transport";

/**
 * The most parts that a requester has in flight. That many are kept after they were sent, because it may
 * request them again.
 */
export const WINDOW_PARTS = 8;

type Send = (part: Uint8Array) => void;

/**
 * Reads the parts of a deferred response from a stream when they are requested, and keeps only a window of
 * them.
 */
export class StreamedParts {
  /** The parts that are in memory, by their index. */
  readonly #parts = new Map<number, { readonly bytes: Uint8Array; isSent: boolean }>();
  readonly #waiting = new Map<number, Send>();
  #readParts = 0;
  #firstUnsent = 0;
  /** The chunks that were read from the stream, and are not in a part yet. */
  #buffered: Uint8Array[] = [];
  #bufferedBytes = 0;
  #isReading = false;
  #isServing = false;

  /** @param ended Called once, when each part was sent. */
  constructor(
    private readonly stream: AnswerStream,
    private readonly partBytes: number,
    private readonly ended: () => void,
  ) {}

  readPart(start: number, send: Send): void {
    const index = start / this.partBytes;
    // A request far ahead would fill the memory with the parts before it.
    const isNear = index >= this.#readParts && index < this.#firstUnsent + 2 * WINDOW_PARTS;
    const isPart = Number.isInteger(index) && start < this.stream.length;
    if (!isPart || !(isNear || this.#parts.has(index))) return;
    this.#waiting.set(index, send);
    this.#serve();
  }

  close(): void {
    this.#waiting.clear();
    this.stream.close();
  }

  /**
   * Reads and sends parts until all requests are served or a read is pending. If the stream calls back
   * synchronously, the loop that already runs goes on.
   */
  #serve(): void {
    if (this.#isServing) return;
    this.#isServing = true;
    this.#sendReady();
    while (this.#waiting.size > 0 && !this.#isReading) {
      this.#read();
      this.#sendReady();
    }
    this.#isServing = false;
  }

  #sendReady(): void {
    for (const [index, send] of this.#waiting) {
      const part = this.#parts.get(index);
      if (part === undefined) continue;
      this.#waiting.delete(index);
      part.isSent = true;
      send(part.bytes);
    }
    while (this.#parts.get(this.#firstUnsent)?.isSent === true) {
      this.#parts.delete(this.#firstUnsent - WINDOW_PARTS);
      this.#firstUnsent += 1;
      if (this.#firstUnsent * this.partBytes >= this.stream.length) this.ended();
    }
  }

  /** Builds the next part from the buffered chunks, or reads another chunk for it. */
  #read(): void {
    const length = Math.min(this.partBytes, this.stream.length - this.#readParts * this.partBytes);
    if (this.#bufferedBytes >= length) {
      const buffered = new JoinedBytes(this.#buffered);
      this.#parts.set(this.#readParts, { bytes: buffered.subarray(0, length), isSent: false });
      this.#readParts += 1;
      this.#bufferedBytes -= length;
      // Reading stops as soon as a part is full, so only the last chunk can have more.
      const last = this.#buffered.at(-1)!;
      this.#buffered = [last.subarray(last.length - this.#bufferedBytes)];
      return;
    }
    this.#isReading = true;
    this.stream.next((chunk) => {
      this.#isReading = false;
      this.#buffered.push(chunk);
      this.#bufferedBytes += chunk.length;
      this.#serve();
    });
  }
}

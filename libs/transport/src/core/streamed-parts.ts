import { JoinedBytes } from "@quorate/base";
import type { AnswerStream } from "../transport";

/** A requester has at most this many parts on their way. So many stay after they were sent, because it may ask for them again. */
export const WINDOW_PARTS = 8;

type Send = (part: Uint8Array) => void;

/** Reads the parts of a held answer from a stream when they are asked for, and keeps only a window of them. */
export class StreamedParts {
  /** By their number. */
  readonly #parts = new Map<number, { readonly bytes: Uint8Array; isSent: boolean }>();
  readonly #waiting = new Map<number, Send>();
  #readParts = 0;
  #firstUnsent = 0;
  /** What was read beyond the last part. */
  #rest: Uint8Array[] = [];
  #restBytes = 0;
  #isReading = false;
  #isServing = false;

  /** @param ended Called once, when each part was sent. */
  constructor(
    private readonly stream: AnswerStream,
    private readonly partBytes: number,
    private readonly ended: () => void,
  ) {}

  ask(start: number, send: Send): void {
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

  /** The stream may call back at once. The loop that already runs goes on then. */
  #serve(): void {
    if (this.#isServing) return;
    this.#isServing = true;
    for (this.#sendReady(); this.#waiting.size > 0 && !this.#isReading; this.#sendReady()) this.#read();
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

  /** Makes the next part, or reads a piece of it. */
  #read(): void {
    const length = Math.min(this.partBytes, this.stream.length - this.#readParts * this.partBytes);
    if (this.#restBytes >= length) {
      const rest = new JoinedBytes(this.#rest);
      this.#parts.set(this.#readParts, { bytes: rest.subarray(0, length), isSent: false });
      this.#readParts += 1;
      this.#restBytes -= length;
      // Reading stops as soon as a part is full, so only the last piece can have more.
      const last = this.#rest.at(-1)!;
      this.#rest = [last.subarray(last.length - this.#restBytes)];
      return;
    }
    this.#isReading = true;
    this.stream.next((piece) => {
      this.#isReading = false;
      this.#rest.push(piece);
      this.#restBytes += piece.length;
      this.#serve();
    });
  }
}

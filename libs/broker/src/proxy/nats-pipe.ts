import type { Duplex } from "node:stream";

export const LINE_END = "\r\n";
const NEWLINE = 0x0a;

export interface NatsPipeReader {
  readonly lineBytesMax: number;
  /**
   * Called with each protocol line, including its line ending, decoded as Latin-1.
   *
   * @returns The number of payload bytes that follow the line. `undefined` closes the connection.
   */
  line(text: string): number | undefined;
  /** Called with each chunk of the payload that follows a line. */
  payload(bytes: Buffer, isLastChunk: boolean): void;
  /** Called with an exception from `line` or `payload`, which ends the connection. */
  onBug(error: unknown): void;
  /**
   * Called after each write to the receiver. If this callback is set, the pipe applies no backpressure: the
   * sender never waits for the receiver.
   */
  readonly onWrite?: () => void;
}

/**
 * Carries one direction of a NATS connection. A reader object sees each line and payload, and decides what is
 * forwarded.
 */
export class NatsPipe {
  /** The beginning of a line whose end hasn't arrived. */
  #partialLine = "";
  #payloadBytesLeft = 0;
  /** The parts of the current input chunk that the reader has forwarded. They are written together. */
  #partsToWrite: Buffer[] = [];
  /** The number of calls of `hold` that `release` hasn't matched yet. */
  #holdCount = 0;

  constructor(
    /** The socket of the sender, from which the pipe reads. */
    private readonly from: Duplex,
    /** The socket of the receiver, to which the pipe writes. */
    private readonly to: Duplex,
    private readonly reader: NatsPipeReader,
  ) {
    from.on("data", (chunk: Buffer) => this.#read(chunk)).resume();
    to.on("drain", () => this.#pauseOrResume());
  }

  /** Forwards bytes to the receiver. Only the reader may call this, from one of its callbacks. */
  forward(part: Buffer | string): void {
    this.#partsToWrite.push(typeof part === "string" ? Buffer.from(part, "latin1") : part);
  }

  /**
   * Pauses reading from the sender. Reading resumes when each call has been matched by a call of `release`.
   */
  hold(): void {
    this.#holdCount += 1;
  }

  release(): void {
    this.#holdCount -= 1;
    this.#pauseOrResume();
  }

  /**
   * Inserts a message between the forwarded messages.
   *
   * @returns False if another message is only partly forwarded, or if more than `unsentBytesMax` would wait
   *   for the receiver.
   */
  insert(parts: readonly Uint8Array[], unsentBytesMax: number): boolean {
    const { to } = this;
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    if (this.#payloadBytesLeft > 0 || !to.writable || to.writableLength + bytes > unsentBytesMax)
      return false;
    if (to.writableCorked === 0) {
      to.cork(); // so that the responses of one batch share a system call
      process.nextTick(() => to.uncork());
    }
    to.write(Buffer.concat(parts, bytes));
    this.reader.onWrite?.();
    return true;
  }

  #read(chunk: Buffer): void {
    let offset = 0;
    try {
      while (offset < chunk.length && this.#holdCount === 0 && !this.from.destroyed)
        offset =
          this.#payloadBytesLeft > 0 ? this.#readPayload(chunk, offset) : this.#readLine(chunk, offset);
    } catch (error) {
      this.from.destroy();
      return this.reader.onBug(error);
    }
    const partsToWrite = this.#partsToWrite;
    this.#partsToWrite = [];
    if (partsToWrite.length > 0 && this.to.writable) {
      this.to.write(partsToWrite.length === 1 ? partsToWrite[0] : Buffer.concat(partsToWrite));
      this.reader.onWrite?.();
    }
    this.#pauseOrResume();
    if (this.#holdCount > 0) this.from.unshift(chunk.subarray(offset));
  }

  #readPayload(chunk: Buffer, offset: number): number {
    const bytes = chunk.subarray(offset, offset + this.#payloadBytesLeft);
    this.#payloadBytesLeft -= bytes.length;
    this.reader.payload(bytes, this.#payloadBytesLeft === 0);
    return offset + bytes.length;
  }

  #readLine(chunk: Buffer, offset: number): number {
    const lineEnd = chunk.indexOf(NEWLINE, offset) + 1 || chunk.length;
    const line = this.#partialLine + chunk.toString("latin1", offset, lineEnd);
    const isComplete = chunk[lineEnd - 1] === NEWLINE;
    this.#partialLine = isComplete ? "" : line;
    let payloadBytes: number | undefined;
    if (line.length <= this.reader.lineBytesMax) payloadBytes = isComplete ? this.reader.line(line) : 0;
    if (payloadBytes === undefined) this.from.destroy();
    else this.#payloadBytesLeft = payloadBytes;
    return lineEnd;
  }

  #pauseOrResume(): void {
    if (this.#holdCount > 0 || (this.reader.onWrite === undefined && this.to.writableNeedDrain))
      this.from.pause();
    else this.from.resume();
  }
}

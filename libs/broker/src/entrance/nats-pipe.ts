import type { Duplex } from "node:stream";

export const LINE_END = "\r\n";
const NEWLINE = 0x0a;

export interface NatsPipeReader {
  readonly lineBytesMax: number;
  /**
   * Gets each line with its end, in Latin-1.
   *
   * @returns How many bytes follow before the next line. `undefined` ends the connection.
   */
  line(text: string): number | undefined;
  /** Gets the bytes that follow a line, piece by piece. */
  payload(bytes: Buffer, isLast: boolean): void;
  /** Gets an exception of the two above, which ends the connection. */
  metBug(error: unknown): void;
  /** Called after each write. If it is set, the sender never waits for the receiver. */
  readonly wrote?: () => void;
}

/** Carries one direction of a NATS connection. Its reader sees each line and payload, and decides what passes. */
export class NatsPipe {
  /** The beginning of a line whose end hasn't arrived. */
  #line = "";
  #payloadBytesLeft = 0;
  /** What has passed of the chunk that is being read. */
  #passed: Buffer[] = [];
  #holds = 0;

  constructor(
    private readonly from: Duplex,
    private readonly to: Duplex,
    private readonly reader: NatsPipeReader,
  ) {
    from.on("data", (chunk: Buffer) => this.#read(chunk)).resume();
    to.on("drain", () => this.#flow());
  }

  /** Only the reader may call this. */
  pass(part: Buffer | string): void {
    this.#passed.push(typeof part === "string" ? Buffer.from(part, "latin1") : part);
  }

  /** The reader gets nothing more until each hold is released. */
  hold(): void {
    this.#holds += 1;
  }

  release(): void {
    this.#holds -= 1;
    this.#flow();
  }

  /**
   * Adds a message between those that pass.
   *
   * @returns False if another message has only partly passed, or if more than `unsentBytesMax` would wait for the receiver.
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
    this.reader.wrote?.();
    return true;
  }

  #read(chunk: Buffer): void {
    let at = 0;
    try {
      while (at < chunk.length && this.#holds === 0 && !this.from.destroyed)
        at = this.#payloadBytesLeft > 0 ? this.#readPayload(chunk, at) : this.#readLine(chunk, at);
    } catch (error) {
      this.from.destroy();
      return this.reader.metBug(error);
    }
    const passed = this.#passed;
    this.#passed = [];
    if (passed.length > 0 && this.to.writable) {
      this.to.write(passed.length === 1 ? passed[0] : Buffer.concat(passed));
      this.reader.wrote?.();
    }
    this.#flow();
    if (this.#holds > 0) this.from.unshift(chunk.subarray(at));
  }

  #readPayload(chunk: Buffer, at: number): number {
    const bytes = chunk.subarray(at, at + this.#payloadBytesLeft);
    this.#payloadBytesLeft -= bytes.length;
    this.reader.payload(bytes, this.#payloadBytesLeft === 0);
    return at + bytes.length;
  }

  #readLine(chunk: Buffer, at: number): number {
    const end = chunk.indexOf(NEWLINE, at) + 1 || chunk.length;
    const line = this.#line + chunk.toString("latin1", at, end);
    const isWhole = chunk[end - 1] === NEWLINE;
    this.#line = isWhole ? "" : line;
    const bytes = line.length > this.reader.lineBytesMax ? undefined : isWhole ? this.reader.line(line) : 0;
    if (bytes === undefined) this.from.destroy();
    else this.#payloadBytesLeft = bytes;
    return end;
  }

  #flow(): void {
    if (this.#holds > 0 || (this.reader.wrote === undefined && this.to.writableNeedDrain)) this.from.pause();
    else this.from.resume();
  }
}

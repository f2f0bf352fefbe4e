import type { Headers } from "../transport";
import type { LinkReceiver } from "../broker-link";
import { HEAD_BYTES } from "./frame-writer";

const LENGTH_BYTES = 4;
/** A broker carries at most this much in one message, and the subjects and headers need less than the rest. */
export const FRAME_BYTES_MAX = 65 * 1024 * 1024;
/** A larger buffer isn't kept for the next message. */
const KEPT_BYTES_MAX = 1024 * 1024;

/** The other side doesn't follow the format of messages. */
export class FrameError extends RangeError {
  override readonly name = "FrameError";
  readonly code = "frame";
}

/** Finds the messages in the bytes of a connection. Payloads are views that are valid until `receive` returns. */
export class FrameReader {
  /** The beginning of a message. */
  #begun: Buffer = Buffer.allocUnsafeSlow(64 * 1024);
  #have = 0;
  /** The last subject. It usually comes again, and then needs no new text. */
  #subject = "";

  constructor(private readonly receive: LinkReceiver) {}

  /** @throws {FrameError} */
  read(bytes: Buffer): void {
    let at = this.#have === 0 ? 0 : this.#complete(bytes);
    while (this.#have === 0 && bytes.length - at >= LENGTH_BYTES) {
      const end = at + LENGTH_BYTES + lengthAt(bytes, at);
      if (end > bytes.length) break;
      this.#deliver(bytes, at, end);
      at = end;
    }
    if (at < bytes.length) this.#keep(bytes, at, bytes.length);
  }

  /** Adds to the message that has begun. @returns How many of the bytes belong to it. */
  #complete(bytes: Buffer): number {
    const missing = Math.max(0, LENGTH_BYTES - this.#have);
    const head = Math.min(missing, bytes.length);
    this.#keep(bytes, 0, head);
    if (this.#have < LENGTH_BYTES) return head;
    const length = LENGTH_BYTES + lengthAt(this.#begun, 0);
    const rest = Math.min(length - this.#have, bytes.length - head);
    if (length > this.#begun.length) this.#grow(length);
    this.#keep(bytes, head, head + rest);
    if (this.#have === length) {
      const whole = this.#begun;
      this.#have = 0;
      this.#deliver(whole, 0, length);
      if (whole.length > KEPT_BYTES_MAX) this.#begun = Buffer.allocUnsafeSlow(64 * 1024);
    }
    return head + rest;
  }

  #keep(bytes: Buffer, from: number, to: number): void {
    if (this.#have + to - from > this.#begun.length) this.#grow(this.#have + to - from);
    bytes.copy(this.#begun, this.#have, from, to);
    this.#have += to - from;
  }

  #grow(bytes: number): void {
    const larger = Buffer.allocUnsafeSlow(bytes);
    this.#begun.copy(larger, 0, 0, this.#have);
    this.#begun = larger;
  }

  #deliver(bytes: Buffer, start: number, end: number): void {
    const replyAt = start + HEAD_BYTES + bytes.readUInt16BE(start + 4);
    const headersAt = replyAt + bytes.readUInt16BE(start + 6);
    const payloadAt = headersAt + bytes.readUInt32BE(start + 8);
    if (payloadAt > end) throw new FrameError("a message has parts that are longer than the whole");
    this.receive({
      subject: this.#subjectAt(bytes, start + HEAD_BYTES, replyAt),
      reply: replyAt === headersAt ? undefined : bytes.toString("utf8", replyAt, headersAt),
      headers: headersAt === payloadAt ? undefined : headersOf(bytes.toString("utf8", headersAt, payloadAt)),
      payload: bytes.subarray(payloadAt, end),
      noResponders: false,
    });
  }

  #subjectAt(bytes: Buffer, start: number, end: number): string {
    const last = this.#subject;
    let at = end - start === last.length ? end - 1 : end;
    while (at >= start && at < end && bytes[at]! < 0x80 && bytes[at] === last.charCodeAt(at - start)) at -= 1;
    return at < start ? last : (this.#subject = bytes.toString("utf8", start, end));
  }
}

function lengthAt(bytes: Buffer, at: number): number {
  const length = bytes.readUInt32BE(at);
  if (length < HEAD_BYTES - LENGTH_BYTES || length > FRAME_BYTES_MAX)
    throw new FrameError(`a message can't have ${length} bytes`);
  return length;
}

/** @throws {FrameError} */
function headersOf(text: string): Headers {
  let headers: unknown;
  try {
    headers = JSON.parse(text);
  } catch {
    headers = undefined;
  }
  if (typeof headers !== "object" || headers === null)
    throw new FrameError("a message has unreadable headers");
  return headers as Headers;
}

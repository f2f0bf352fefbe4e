import type { Headers } from "../transport";
import type { LinkReceiver } from "../broker-link";
import { HEAD_BYTES } from "./frame-writer";

const LENGTH_BYTES = 4;
/**
 * The size limit of a frame: the 64 MiB that a broker carries at most in one message, and some room for the
 * subjects and headers.
 */
export const FRAME_BYTES_MAX = 65 * 1024 * 1024;
/** The largest buffer that is reused for the next message. */
const REUSED_BUFFER_BYTES_MAX = 1024 * 1024;

/** The other side doesn't follow the format of messages. */
export class FrameError extends RangeError {
  override readonly name = "FrameError";
  readonly code = "frame";
}

/**
 * Finds the messages in the bytes of a connection. Payloads are views that are valid until `receive` returns.
 */
export class FrameReader {
  /** The buffer for a message that has arrived only in part. */
  #partial: Buffer = Buffer.allocUnsafeSlow(64 * 1024);
  #partialBytes = 0;
  /**
   * The subject of the last message. The next message usually has the same, which then needs no new string.
   */
  #lastSubject = "";

  constructor(private readonly receive: LinkReceiver) {}

  /** @throws {FrameError} */
  read(bytes: Buffer): void {
    let offset = this.#partialBytes === 0 ? 0 : this.#continuePartial(bytes);
    while (this.#partialBytes === 0 && bytes.length - offset >= LENGTH_BYTES) {
      const end = offset + LENGTH_BYTES + readFrameLength(bytes, offset);
      if (end > bytes.length) break;
      this.#deliver(bytes, offset, end);
      offset = end;
    }
    if (offset < bytes.length) this.#append(bytes, offset, bytes.length);
  }

  /**
   * Adds bytes to the partial message, and delivers it if it is complete. Returns how many of the bytes
   * belong to it.
   */
  #continuePartial(bytes: Buffer): number {
    const missing = Math.max(0, LENGTH_BYTES - this.#partialBytes);
    const head = Math.min(missing, bytes.length);
    this.#append(bytes, 0, head);
    if (this.#partialBytes < LENGTH_BYTES) return head;
    const length = LENGTH_BYTES + readFrameLength(this.#partial, 0);
    const bodyBytes = Math.min(length - this.#partialBytes, bytes.length - head);
    if (length > this.#partial.length) this.#grow(length);
    this.#append(bytes, head, head + bodyBytes);
    if (this.#partialBytes === length) {
      const frame = this.#partial;
      this.#partialBytes = 0;
      this.#deliver(frame, 0, length);
      if (frame.length > REUSED_BUFFER_BYTES_MAX) this.#partial = Buffer.allocUnsafeSlow(64 * 1024);
    }
    return head + bodyBytes;
  }

  #append(bytes: Buffer, from: number, to: number): void {
    if (this.#partialBytes + to - from > this.#partial.length) this.#grow(this.#partialBytes + to - from);
    bytes.copy(this.#partial, this.#partialBytes, from, to);
    this.#partialBytes += to - from;
  }

  #grow(bytes: number): void {
    const larger = Buffer.allocUnsafeSlow(bytes);
    this.#partial.copy(larger, 0, 0, this.#partialBytes);
    this.#partial = larger;
  }

  #deliver(bytes: Buffer, start: number, end: number): void {
    const replyOffset = start + HEAD_BYTES + bytes.readUInt16BE(start + 4);
    const headersOffset = replyOffset + bytes.readUInt16BE(start + 6);
    const payloadOffset = headersOffset + bytes.readUInt32BE(start + 8);
    if (payloadOffset > end) throw new FrameError("a message has parts that are longer than the whole");
    this.receive({
      subject: this.#readSubject(bytes, start + HEAD_BYTES, replyOffset),
      reply: replyOffset === headersOffset ? undefined : bytes.toString("utf8", replyOffset, headersOffset),
      headers:
        headersOffset === payloadOffset
          ? undefined
          : parseHeaders(bytes.toString("utf8", headersOffset, payloadOffset)),
      payload: bytes.subarray(payloadOffset, end),
      noResponders: false,
    });
  }

  #readSubject(bytes: Buffer, start: number, end: number): string {
    const last = this.#lastSubject;
    let index = end - start === last.length ? end - 1 : end;
    while (
      index >= start &&
      index < end &&
      bytes[index]! < 0x80 &&
      bytes[index] === last.charCodeAt(index - start)
    )
      index -= 1;
    return index < start ? last : (this.#lastSubject = bytes.toString("utf8", start, end));
  }
}

function readFrameLength(bytes: Buffer, offset: number): number {
  const length = bytes.readUInt32BE(offset);
  if (length < HEAD_BYTES - LENGTH_BYTES || length > FRAME_BYTES_MAX)
    throw new FrameError(`a message can't have ${length} bytes`);
  return length;
}

/** @throws {FrameError} */
function parseHeaders(text: string): Headers {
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

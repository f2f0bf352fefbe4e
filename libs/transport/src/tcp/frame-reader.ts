import type { Headers } from "../transport";
import type { LinkReceiver } from "../broker-link";
import { HEAD_BYTES } from "./frame-writer";

const LENGTH_PREFIX_BYTES = 4;
/**
 * The size limit of a frame. It allows for the largest message that a broker carries (64 MiB), plus subjects
 * and headers.
 */
export const FRAME_BYTES_MAX = 65 * 1024 * 1024;
/** The largest buffer that is reused for the next message. */
const REUSED_BUFFER_BYTES_MAX = 1024 * 1024;

/** The peer has sent bytes that violate the frame format. */
export class FrameError extends RangeError {
  override readonly name = "FrameError";
  readonly code = "frame";
}

/**
 * Splits the byte stream of a TCP connection into messages. A payload is a view into a buffer, and is valid
 * only until `receive` returns.
 */
export class FrameReader {
  /** The buffer for a message that has arrived only in part. */
  #partialFrame: Buffer = Buffer.allocUnsafeSlow(64 * 1024);
  #partialFrameBytes = 0;
  /**
   * The subject of the previous message. The next message usually has the same subject, and then reuses this
   * string.
   */
  #lastSubject = "";

  constructor(private readonly receive: LinkReceiver) {}

  /** @throws {FrameError} */
  read(bytes: Buffer): void {
    let offset = this.#partialFrameBytes === 0 ? 0 : this.#continuePartial(bytes);
    while (this.#partialFrameBytes === 0 && bytes.length - offset >= LENGTH_PREFIX_BYTES) {
      const end = offset + LENGTH_PREFIX_BYTES + readFrameLength(bytes, offset);
      if (end > bytes.length) break;
      this.#deliver(bytes, offset, end);
      offset = end;
    }
    if (offset < bytes.length) this.#append(bytes, offset, bytes.length);
  }

  /**
   * Appends bytes to the partially received message, and delivers the message once it is complete. Returns
   * the number of bytes consumed.
   */
  #continuePartial(bytes: Buffer): number {
    const missingLengthBytes = Math.max(0, LENGTH_PREFIX_BYTES - this.#partialFrameBytes);
    const lengthPrefixBytes = Math.min(missingLengthBytes, bytes.length);
    this.#append(bytes, 0, lengthPrefixBytes);
    if (this.#partialFrameBytes < LENGTH_PREFIX_BYTES) return lengthPrefixBytes;
    const frameBytes = LENGTH_PREFIX_BYTES + readFrameLength(this.#partialFrame, 0);
    const bodyBytes = Math.min(frameBytes - this.#partialFrameBytes, bytes.length - lengthPrefixBytes);
    if (frameBytes > this.#partialFrame.length) this.#growPartialFrame(frameBytes);
    this.#append(bytes, lengthPrefixBytes, lengthPrefixBytes + bodyBytes);
    if (this.#partialFrameBytes === frameBytes) {
      const frame = this.#partialFrame;
      this.#partialFrameBytes = 0;
      this.#deliver(frame, 0, frameBytes);
      if (frame.length > REUSED_BUFFER_BYTES_MAX) this.#partialFrame = Buffer.allocUnsafeSlow(64 * 1024);
    }
    return lengthPrefixBytes + bodyBytes;
  }

  #append(bytes: Buffer, from: number, to: number): void {
    if (this.#partialFrameBytes + to - from > this.#partialFrame.length)
      this.#growPartialFrame(this.#partialFrameBytes + to - from);
    bytes.copy(this.#partialFrame, this.#partialFrameBytes, from, to);
    this.#partialFrameBytes += to - from;
  }

  #growPartialFrame(capacityBytes: number): void {
    const largerBuffer = Buffer.allocUnsafeSlow(capacityBytes);
    this.#partialFrame.copy(largerBuffer, 0, 0, this.#partialFrameBytes);
    this.#partialFrame = largerBuffer;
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

  /**
   * Decodes the subject in `bytes`. If it equals the previous subject, returns the previous string, to save
   * an allocation.
   */
  #readSubject(bytes: Buffer, start: number, end: number): string {
    const lastSubject = this.#lastSubject;
    let index = end - start === lastSubject.length ? end - 1 : end;
    while (
      index >= start &&
      index < end &&
      bytes[index]! < 0x80 &&
      bytes[index] === lastSubject.charCodeAt(index - start)
    )
      index -= 1;
    return index < start ? lastSubject : (this.#lastSubject = bytes.toString("utf8", start, end));
  }
}

function readFrameLength(bytes: Buffer, offset: number): number {
  const length = bytes.readUInt32BE(offset);
  if (length < HEAD_BYTES - LENGTH_PREFIX_BYTES || length > FRAME_BYTES_MAX)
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

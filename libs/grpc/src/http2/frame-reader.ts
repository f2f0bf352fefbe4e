import { ConnectionError } from "./errors";
import { ErrorCode, Flag, FRAME_BYTES, FRAME_HEAD_BYTES, FrameType, PREFACE, STREAM_MAX } from "./frames";

/**
 * Handles the frames of a client. Their format is valid; whether they fit the state of their stream is for
 * the handler to check.
 */
export interface FrameHandler {
  /** @param bytes The length of the payload with its padding, which counts for flow control. */
  data(stream: number, data: Buffer, bytes: number, isEnd: boolean): void;
  /** @param block The whole field block, also if it came in several frames. */
  headers(stream: number, block: Buffer, isEnd: boolean): void;
  reset(stream: number, code: number): void;
  settings(payload: Buffer): void;
  ping(payload: Buffer, isAck: boolean): void;
  windowUpdate(stream: number, increment: number): void;
}

interface FrameFormat {
  /** False: the frame is about the whole connection. `undefined`: both are possible. */
  readonly hasStream?: boolean;
  /** The length of the payload, if it is fixed. */
  readonly bytes?: number;
}

/** The format of each frame type, indexed by the type (RFC 9113, sections 6.1 to 6.10). */
const FORMATS: readonly FrameFormat[] = [
  { hasStream: true }, // DATA
  { hasStream: true }, // HEADERS
  { hasStream: true, bytes: 5 }, // PRIORITY
  { hasStream: true, bytes: 4 }, // RST_STREAM
  { hasStream: false }, // SETTINGS
  { hasStream: true }, // PUSH_PROMISE
  { hasStream: false, bytes: 8 }, // PING
  { hasStream: false }, // GOAWAY
  { bytes: 4 }, // WINDOW_UPDATE
  { hasStream: true }, // CONTINUATION
];
const SETTING_BYTES = 6;
const PRIORITY_BYTES = 5;
/**
 * The size limit of the encoded headers of one request, in all their frames. It is more than the decoder
 * accepts, so that most clients get an error response.
 */
const BLOCK_BYTES_MAX = 256 * 1024;
const EMPTY = Buffer.alloc(0);

interface FieldBlock {
  readonly stream: number;
  readonly isEnd: boolean;
  readonly parts: Buffer[];
  bytes: number;
}

/** Splits what a client sends into frames, checks their format and joins field blocks. */
export class FrameReader {
  #received: Buffer = EMPTY;
  #hasPreface = false;
  #hasSettings = false;
  #block: FieldBlock | undefined;
  #isStopped = false;
  /** Frames that are complete, with all continuations. */
  #completedFrames = 0;

  constructor(private readonly handler: FrameHandler) {}

  /** The number of frames that have arrived. Headers in several frames count as one. */
  get completed(): number {
    return this.#completedFrames;
  }

  /**
   * True while the client has yet to send the rest of its headers, or its first settings. The rest of a body
   * doesn't count.
   */
  get isAwaitingHeaders(): boolean {
    const received = this.#received;
    const isPartial = received.length >= FRAME_HEAD_BYTES && received[3] !== FrameType.DATA;
    return isPartial || !this.#hasSettings || this.#block !== undefined;
  }

  /** Ignores everything from now on. */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Handles all complete frames and keeps the rest.
   *
   * @throws {ConnectionError} The client broke the protocol.
   */
  read(chunk: Buffer): void {
    const bytes = this.#received.length === 0 ? chunk : Buffer.concat([this.#received, chunk]);
    this.#received = EMPTY;
    let offset = 0;
    if (!this.#hasPreface) {
      if (bytes.length < PREFACE.length) return void (this.#received = bytes);
      if (!bytes.subarray(0, PREFACE.length).equals(PREFACE))
        throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "invalid connection preface");
      this.#hasPreface = true;
      offset = PREFACE.length;
    }
    while (!this.#isStopped && bytes.length - offset >= FRAME_HEAD_BYTES) {
      const length = bytes.readUIntBE(offset, 3);
      if (length > FRAME_BYTES) throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "frame too large");
      const end = offset + FRAME_HEAD_BYTES + length;
      if (end > bytes.length) break;
      const stream = bytes.readUInt32BE(offset + 5) & STREAM_MAX;
      this.#dispatchFrame(
        bytes[offset + 3]!,
        bytes[offset + 4]!,
        stream,
        bytes.subarray(offset + FRAME_HEAD_BYTES, end),
      );
      if (this.#block === undefined) this.#completedFrames += 1;
      offset = end;
    }
    if (offset < bytes.length) this.#received = bytes.subarray(offset);
  }

  #dispatchFrame(type: number, flags: number, stream: number, payload: Buffer): void {
    this.#check(type, flags, stream, payload);
    const { handler } = this;
    switch (type) {
      case FrameType.DATA: {
        const data = unpadded(flags, payload);
        return handler.data(stream, data, payload.length, (flags & Flag.END_STREAM) !== 0);
      }
      case FrameType.HEADERS: {
        const isEnd = (flags & Flag.END_STREAM) !== 0;
        const fragment = withoutPriority(flags, unpadded(flags, payload));
        if ((flags & Flag.END_HEADERS) !== 0) return handler.headers(stream, fragment, isEnd);
        this.#block = { stream, isEnd, parts: [fragment], bytes: fragment.length };
        return;
      }
      case FrameType.CONTINUATION:
        return this.#appendContinuation(this.#block!, flags, payload);
      case FrameType.RST_STREAM:
        return handler.reset(stream, payload.readUInt32BE(0));
      case FrameType.SETTINGS:
        return (flags & Flag.ACK) === 0 ? handler.settings(payload) : undefined;
      case FrameType.PING:
        return handler.ping(payload, (flags & Flag.ACK) !== 0);
      case FrameType.WINDOW_UPDATE:
        return handler.windowUpdate(stream, payload.readUInt32BE(0) & STREAM_MAX);
      default: // PRIORITY, GOAWAY and unknown types are ignored
        return;
    }
  }

  /** @throws {ConnectionError} The frame is invalid in any state of its stream, or out of order. */
  #check(type: number, flags: number, stream: number, payload: Buffer): void {
    if (!this.#hasSettings) {
      if (type !== FrameType.SETTINGS || (flags & Flag.ACK) !== 0)
        throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "the first frame must be SETTINGS");
      this.#hasSettings = true;
    }
    const block = this.#block;
    const isContinuation = type === FrameType.CONTINUATION;
    const isExpected = block === undefined ? !isContinuation : isContinuation && stream === block.stream;
    if (!isExpected)
      throw new ConnectionError(
        ErrorCode.PROTOCOL_ERROR,
        "CONTINUATION must follow HEADERS, and nothing else may",
      );
    const format = FORMATS[type];
    if (format === undefined) return;
    if (format.hasStream !== undefined && format.hasStream !== stream > 0)
      throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "wrong stream identifier for this type of frame");
    if (format.bytes !== undefined && format.bytes !== payload.length)
      throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "wrong length for this type of frame");
    if (type === FrameType.SETTINGS) checkSettings(flags, payload);
    if (type === FrameType.PUSH_PROMISE)
      throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "PUSH_PROMISE from a client");
  }

  #appendContinuation(block: FieldBlock, flags: number, fragment: Buffer): void {
    block.parts.push(fragment);
    // Empty frames count too, or a block could go on for ever.
    block.bytes += fragment.length + FRAME_HEAD_BYTES;
    if (block.bytes > BLOCK_BYTES_MAX)
      throw new ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, "headers too large", "header-bytes");
    if ((flags & Flag.END_HEADERS) === 0) return;
    this.#block = undefined;
    this.handler.headers(block.stream, Buffer.concat(block.parts), block.isEnd);
  }
}

function checkSettings(flags: number, payload: Buffer): void {
  if ((flags & Flag.ACK) !== 0 && payload.length > 0)
    throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "a confirmation with settings");
  if (payload.length % SETTING_BYTES !== 0)
    throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "incomplete setting");
}

/** @throws {ConnectionError} The padding is longer than the frame. */
function unpadded(flags: number, payload: Buffer): Buffer {
  if ((flags & Flag.PADDED) === 0) return payload;
  const end = payload.length - (payload[0] ?? payload.length);
  if (end < 1) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "padding too long");
  return payload.subarray(1, end);
}

function withoutPriority(flags: number, payload: Buffer): Buffer {
  if ((flags & Flag.PRIORITY) === 0) return payload;
  if (payload.length < PRIORITY_BYTES)
    throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "incomplete priority");
  return payload.subarray(PRIORITY_BYTES);
}

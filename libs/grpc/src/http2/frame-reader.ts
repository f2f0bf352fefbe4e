import { ConnectionError } from "./errors";
import {
  ErrorCode,
  Flag,
  DEFAULT_FRAME_BYTES_MAX,
  FRAME_HEAD_BYTES,
  FrameType,
  PREFACE,
  STREAM_ID_MAX,
} from "./frames";

/**
 * Handles the HTTP/2 frames that a client sends. The frames' format is already validated. The handler must
 * check whether a frame is allowed in the current state of its stream.
 */
export interface FrameHandler {
  /** @param bytes The length of the payload with its padding, which counts for flow control. */
  data(streamId: number, data: Buffer, bytes: number, endsStream: boolean): void;
  /** @param block The complete header block, even if it was split over several frames. */
  headers(streamId: number, block: Buffer, endsStream: boolean): void;
  reset(streamId: number, code: number): void;
  settings(payload: Buffer): void;
  ping(payload: Buffer, isAck: boolean): void;
  windowUpdate(streamId: number, increment: number): void;
}

interface FrameFormat {
  /**
   * True if the frame must have a stream id, false if the frame applies to the whole connection, and
   * `undefined` if both are allowed.
   */
  readonly hasStream?: boolean;
  /** The length of the payload, if it is fixed. */
  readonly bytes?: number;
}

/** The format of each frame type, indexed by the type (RFC 9113, sections 6.1 to 6.10). */
const FRAME_FORMATS: readonly FrameFormat[] = [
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
 * The size limit for the encoded headers of one request, over all their frames. Exceeding this limit closes
 * the connection. The header decoder has a lower limit, which only causes an error response. So most clients
 * with oversized headers keep their connection.
 */
const HEADER_BLOCK_BYTES_MAX = 256 * 1024;
const EMPTY = Buffer.alloc(0);

interface PartialHeaderBlock {
  /** The id of the stream that the headers belong to. */
  readonly stream: number;
  /** True if the HEADERS frame had the flag END_STREAM. */
  readonly isEnd: boolean;
  readonly parts: Buffer[];
  bytes: number;
}

/**
 * Splits a client's byte stream into HTTP/2 frames, validates their format, and joins header blocks that span
 * several frames.
 */
export class FrameReader {
  #unparsedBytes: Buffer = EMPTY;
  #hasPreface = false;
  #hasSettings = false;
  #partialHeaderBlock: PartialHeaderBlock | undefined;
  #isStopped = false;
  /**
   * The number of frames received so far. A HEADERS frame counts once all its CONTINUATION frames have
   * arrived.
   */
  #completedFrames = 0;

  constructor(private readonly handler: FrameHandler) {}

  /** The number of frames that have arrived. Headers in several frames count as one. */
  get completedFrameCount(): number {
    return this.#completedFrames;
  }

  /**
   * True while the client has yet to send the rest of a request's headers, or its first SETTINGS frame. An
   * incomplete DATA frame doesn't count.
   */
  get isAwaitingHeaders(): boolean {
    const unparsed = this.#unparsedBytes;
    const hasPartialNonDataFrame = unparsed.length >= FRAME_HEAD_BYTES && unparsed[3] !== FrameType.DATA;
    return hasPartialNonDataFrame || !this.#hasSettings || this.#partialHeaderBlock !== undefined;
  }

  /** Stops the reader, so that all further input is ignored. */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Dispatches all complete frames to the handler, and buffers the bytes of an incomplete frame.
   *
   * @throws {ConnectionError} The client broke the protocol.
   */
  read(chunk: Buffer): void {
    const bytes = this.#unparsedBytes.length === 0 ? chunk : Buffer.concat([this.#unparsedBytes, chunk]);
    this.#unparsedBytes = EMPTY;
    let offset = 0;
    if (!this.#hasPreface) {
      if (bytes.length < PREFACE.length) return void (this.#unparsedBytes = bytes);
      if (!bytes.subarray(0, PREFACE.length).equals(PREFACE))
        throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "invalid connection preface");
      this.#hasPreface = true;
      offset = PREFACE.length;
    }
    while (!this.#isStopped && bytes.length - offset >= FRAME_HEAD_BYTES) {
      const length = bytes.readUIntBE(offset, 3);
      if (length > DEFAULT_FRAME_BYTES_MAX)
        throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "frame too large");
      const end = offset + FRAME_HEAD_BYTES + length;
      if (end > bytes.length) break;
      const streamId = bytes.readUInt32BE(offset + 5) & STREAM_ID_MAX;
      this.#dispatchFrame(
        bytes[offset + 3]!,
        bytes[offset + 4]!,
        streamId,
        bytes.subarray(offset + FRAME_HEAD_BYTES, end),
      );
      if (this.#partialHeaderBlock === undefined) this.#completedFrames += 1;
      offset = end;
    }
    if (offset < bytes.length) this.#unparsedBytes = bytes.subarray(offset);
  }

  #dispatchFrame(type: number, flags: number, streamId: number, payload: Buffer): void {
    this.#validateFrame(type, flags, streamId, payload);
    const { handler } = this;
    switch (type) {
      case FrameType.DATA: {
        const data = stripPadding(flags, payload);
        return handler.data(streamId, data, payload.length, (flags & Flag.END_STREAM) !== 0);
      }
      case FrameType.HEADERS: {
        const isEnd = (flags & Flag.END_STREAM) !== 0;
        const fragment = withoutPriority(flags, stripPadding(flags, payload));
        if ((flags & Flag.END_HEADERS) !== 0) return handler.headers(streamId, fragment, isEnd);
        this.#partialHeaderBlock = { stream: streamId, isEnd, parts: [fragment], bytes: fragment.length };
        return;
      }
      case FrameType.CONTINUATION:
        return this.#appendContinuation(this.#partialHeaderBlock!, flags, payload);
      case FrameType.RST_STREAM:
        return handler.reset(streamId, payload.readUInt32BE(0));
      case FrameType.SETTINGS:
        return (flags & Flag.ACK) === 0 ? handler.settings(payload) : undefined;
      case FrameType.PING:
        return handler.ping(payload, (flags & Flag.ACK) !== 0);
      case FrameType.WINDOW_UPDATE:
        return handler.windowUpdate(streamId, payload.readUInt32BE(0) & STREAM_ID_MAX);
      default: // PRIORITY, GOAWAY and unknown types are ignored
        return;
    }
  }

  /** @throws {ConnectionError} The frame is invalid in any state of its stream, or out of order. */
  #validateFrame(type: number, flags: number, streamId: number, payload: Buffer): void {
    if (!this.#hasSettings) {
      if (type !== FrameType.SETTINGS || (flags & Flag.ACK) !== 0)
        throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "the first frame must be SETTINGS");
      this.#hasSettings = true;
    }
    const block = this.#partialHeaderBlock;
    const isContinuation = type === FrameType.CONTINUATION;
    const isExpected = block === undefined ? !isContinuation : isContinuation && streamId === block.stream;
    if (!isExpected)
      throw new ConnectionError(
        ErrorCode.PROTOCOL_ERROR,
        "CONTINUATION must follow HEADERS, and nothing else may",
      );
    const format = FRAME_FORMATS[type];
    if (format === undefined) return;
    if (format.hasStream !== undefined && format.hasStream !== streamId > 0)
      throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "wrong stream identifier for this type of frame");
    if (format.bytes !== undefined && format.bytes !== payload.length)
      throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "wrong length for this type of frame");
    if (type === FrameType.SETTINGS) checkSettings(flags, payload);
    if (type === FrameType.PUSH_PROMISE)
      throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "PUSH_PROMISE from a client");
  }

  #appendContinuation(block: PartialHeaderBlock, flags: number, fragment: Buffer): void {
    block.parts.push(fragment);
    // The frame header counts towards the limit too. Otherwise a client could send empty CONTINUATION frames
    // for ever.
    block.bytes += fragment.length + FRAME_HEAD_BYTES;
    if (block.bytes > HEADER_BLOCK_BYTES_MAX)
      throw new ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, "headers too large", "header-bytes");
    if ((flags & Flag.END_HEADERS) === 0) return;
    this.#partialHeaderBlock = undefined;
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
function stripPadding(flags: number, paddedPayload: Buffer): Buffer {
  if ((flags & Flag.PADDED) === 0) return paddedPayload;
  const end = paddedPayload.length - (paddedPayload[0] ?? paddedPayload.length);
  if (end < 1) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "padding too long");
  return paddedPayload.subarray(1, end);
}

function withoutPriority(flags: number, payload: Buffer): Buffer {
  if ((flags & Flag.PRIORITY) === 0) return payload;
  if (payload.length < PRIORITY_BYTES)
    throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "incomplete priority");
  return payload.subarray(PRIORITY_BYTES);
}

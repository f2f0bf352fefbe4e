import { EventEmitter } from "node:events";
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http2";
import type { Duplex } from "node:stream";
import type { ChunkPool, Clock, Instant, Timer } from "@quorate/base";
import { RateLimit, type RateLimitOptions } from "@quorate/fair";
import { EarlyEndedStreams } from "./early-ended-streams";
import { ConnectionError, type Http2Limit } from "./errors";
import { FrameReader, type FrameHandler } from "./frame-reader";
import {
  ErrorCode,
  Flag,
  DEFAULT_FRAME_BYTES_MAX,
  FRAME_BYTES_MAX,
  FrameType,
  Setting,
  settingsPayload,
  STREAM_ID_MAX,
  encodeUint32s,
  DEFAULT_WINDOW_BYTES,
  WINDOW_BYTES_MAX,
} from "./frames";
import {
  HeaderDecoder,
  HEADER_LIST_BYTES_MAX,
  type HeaderFault,
  BAD_REQUEST,
  refusalStatus,
} from "./header-decoder";
import { encodeHeaders, DISABLE_DYNAMIC_TABLE } from "./header-encoder";
import { PSEUDO_HEADER_MASK, Role } from "./header-field";
import { Http2FrameWriter } from "./frame-writer";
import { Http2Stream, type StreamConnection, type StreamWindows } from "./stream";

export interface Http2ConnectionOptions {
  /** The flow-control window of a stream: how many unread bytes a client may have sent on one stream. */
  readonly streamWindowBytes: number;
  /**
   * The flow-control window of the connection: how many unread bytes a client may have sent on all streams
   * together. Must be at least 64 KiB.
   */
  readonly connectionWindowBytes: number;
  /**
   * The rate limit for frames that cost the server more than the client: RST_STREAM, SETTINGS, PING and empty
   * DATA. A client that exceeds the limit is disconnected.
   */
  readonly resets: RateLimitOptions;
  /**
   * The maximum number of concurrent requests of a client. Further requests are refused, and the client may
   * retry them.
   */
  readonly streamsMax: number;
  /**
   * The timeout, in milliseconds, for receiving the client's first SETTINGS frame, and for receiving the rest
   * of a request's headers once they have begun.
   */
  readonly headersMs: number;
}

export interface Http2ConnectionDependencies {
  readonly socket: Duplex;
  readonly clock: Clock;
  /** The pool of reusable write buffers. */
  readonly chunks: ChunkPool;
}

/**
 * How long new requests are still accepted after `close`, unless the client acknowledges the GOAWAY earlier.
 */
const GOAWAY_GRACE_MS = 500;
/**
 * The delay between a response and the RST_STREAM for a request whose body is still incomplete. Some clients,
 * such as curl 7.88, lose a response that arrives together with the reset.
 */
const RESET_DELAY_MS = 50;
/** How long running requests may continue after `closeSoon` was called. Then the connection is destroyed. */
const FORCE_CLOSE_DELAY_MS = 2000;
const CONTINUE_HEADERS = { ":status": 100 };
const EMPTY_PAYLOAD = Buffer.alloc(0);

/**
 * The server side of one HTTP/2 connection (RFC 9113), without server push and priorities. This class needs
 * much less CPU time than Node's `ServerHttp2Session`: see `http2.bench.ts`.
 *
 * Events:
 * - "stream": a new request, with its {@link Http2Stream} and its headers.
 * - "ping": a PING frame, with its payload.
 * - "limit": the client has reached the given {@link Http2Limit}.
 * - "bug": an unexpected exception has ended the connection.
 * - "close": the connection is closed.
 */
export class Http2Connection extends EventEmitter implements StreamConnection {
  readonly #socket: Duplex;
  readonly #frameWriter: Http2FrameWriter;
  readonly #headerDecoder = new HeaderDecoder();
  /** The rate limit for frames that cost the server more than the client, such as RST_STREAM and PING. */
  readonly #costlyFrameLimit: RateLimit;
  readonly #streams = new Map<number, Http2Stream>();
  /**
   * The streams whose queued data is blocked by flow control. The stream that has waited longest comes first.
   */
  readonly #blockedStreams = new Set<Http2Stream>();
  readonly #pingCallbacks: (() => void)[] = [];
  readonly #frameReader: FrameReader;
  /** The streams that the server closed while the client was still sending. Their late frames are ignored. */
  readonly #earlyEndedStreams = new EarlyEndedStreams();
  #lastStreamId = 0;
  /** The connection's flow-control window: how many more bytes the server may send. */
  #sendWindow = DEFAULT_WINDOW_BYTES;
  /** The initial flow-control windows of a new stream. */
  #initialWindows: StreamWindows;
  /** The number of DATA bytes that were received, but that the application hasn't read yet. */
  #unreadBytes = 0;
  /** The number of bytes that the application has read since the last WINDOW_UPDATE frame. */
  #consumedBytes = 0;
  #hasSentHeaders = false;
  /**
   * The timer for the grace period that `close` starts. When the timer fires, no more requests are accepted.
   */
  #graceTimer: Timer | undefined;
  #forceCloseTimer: Timer | undefined;
  /**
   * The timeout for incomplete request headers. The timer runs only while the client is in the middle of
   * sending headers.
   */
  #headersTimer: Timer | undefined;
  /**
   * The number of complete frames when `#headersTimer` was started. The timer restarts only after another
   * frame is complete.
   */
  #framesAtTimerStart = 0;
  /** True after the final GOAWAY was sent. New streams are then ignored. */
  #isClosing = false;
  #isClosed = false;
  #lastReceivedAt: Instant;
  #responseFrameCount = 0;
  #sentBytes = 0;

  constructor(
    private readonly options: Http2ConnectionOptions,
    private readonly dependencies: Http2ConnectionDependencies,
  ) {
    super();
    const { socket, chunks, clock } = dependencies;
    const { streamWindowBytes, connectionWindowBytes, resets } = options;
    this.#socket = socket;
    this.#lastReceivedAt = clock.now();
    this.#costlyFrameLimit = new RateLimit(resets);
    this.#frameWriter = new Http2FrameWriter(socket, chunks, () => this.#resumeBlockedStreams());
    // Until the client has received the server's settings, the client may use HTTP/2's default window of
    // 65,535 bytes.
    this.#initialWindows = {
      send: DEFAULT_WINDOW_BYTES,
      receive: Math.max(streamWindowBytes, DEFAULT_WINDOW_BYTES),
    };
    this.#frameReader = new FrameReader(this.#createFrameHandler());
    const settings = settingsPayload({
      [Setting.MAX_CONCURRENT_STREAMS]: options.streamsMax,
      [Setting.INITIAL_WINDOW_SIZE]: streamWindowBytes,
      [Setting.MAX_HEADER_LIST_SIZE]: HEADER_LIST_BYTES_MAX,
    });
    this.#frameWriter.frame(FrameType.SETTINGS, 0, 0, settings);
    const windowIncrement = connectionWindowBytes - DEFAULT_WINDOW_BYTES;
    if (windowIncrement > 0)
      this.#frameWriter.frame(FrameType.WINDOW_UPDATE, 0, 0, encodeUint32s(windowIncrement));
    socket.on("error", () => socket.destroy());
    socket.on("close", () => this.#handleClose());
    socket.on("data", (chunk: Buffer) => this.#read(chunk));
    this.#updateHeadersTimer();
    socket.resume();
  }

  get destroyed(): boolean {
    return this.#isClosed;
  }

  /** When the client last sent something, or else when the connection was opened. */
  get receivedAt(): Instant {
    return this.#lastReceivedAt;
  }

  /** The number of open streams. */
  get streamCount(): number {
    return this.#streams.size;
  }

  /** The number of response bytes that are buffered because the client hasn't read earlier data. */
  get unsentBytes(): number {
    let bytes = this.#socket.writableLength;
    for (const stream of this.#blockedStreams) bytes += stream.writableLength;
    return bytes;
  }

  /** The total number of response body bytes that were sent in DATA frames. */
  get sentBytes(): number {
    return this.#sentBytes;
  }

  /** The number of frames that were sent for responses. */
  get responseFrames(): number {
    return this.#responseFrameCount;
  }

  /**
   * Sends a PING frame.
   *
   * @param onAck Called when the client acknowledges the ping.
   */
  ping(onAck: () => void = () => undefined): void {
    this.#pingCallbacks.push(onAck);
    this.#frameWriter.frame(FrameType.PING, 0, 0, Buffer.alloc(8));
  }

  /**
   * Starts a graceful shutdown: sends GOAWAY, and closes the connection when the open streams have ended.
   * Requests that the client sent before it received the GOAWAY are still served (RFC 9113, section 6.8).
   */
  close(): void {
    if (this.#isClosing || this.#graceTimer !== undefined) return;
    const endGracePeriod = (): void => {
      this.#graceTimer?.cancel();
      if (this.#isClosing || this.#isClosed) return;
      this.goaway(ErrorCode.NO_ERROR);
      this.#endIfIdle();
    };
    this.#sendGoaway(STREAM_ID_MAX, ErrorCode.NO_ERROR, EMPTY_PAYLOAD);
    this.#graceTimer = this.dependencies.clock.setTimer(GOAWAY_GRACE_MS, endGracePeriod);
    this.ping(endGracePeriod);
  }

  /**
   * Sends GOAWAY, which tells the client that new streams will be ignored.
   *
   * @param code An HTTP/2 error code (RFC 9113, section 7).
   */
  goaway(code: number, reason: Uint8Array = EMPTY_PAYLOAD): void {
    this.#isClosing = true;
    this.#sendGoaway(this.#lastStreamId, code, reason);
  }

  /**
   * Aborts all streams and closes the connection. Frames already written are still sent if the socket takes
   * them at once.
   */
  destroy(): void {
    if (this.#isClosed) return;
    this.#frameWriter.flush();
    this.#socket.end();
    setImmediate(() => this.#socket.destroy());
    this.#handleClose();
  }

  // The following methods implement `StreamConnection`. Only this connection's streams call them.

  sendHeaders(stream: Http2Stream, headers: OutgoingHttpHeaders, endsStream: boolean): void {
    this.#responseFrameCount += 1;
    let headerBlock = encodeHeaders(headers);
    if (!this.#hasSentHeaders) {
      this.#hasSentHeaders = true;
      headerBlock = Buffer.concat([DISABLE_DYNAMIC_TABLE, headerBlock]);
    }
    let flags = endsStream ? Flag.END_STREAM : 0;
    let type: number = FrameType.HEADERS;
    let offset = 0;
    for (; headerBlock.length - offset > DEFAULT_FRAME_BYTES_MAX; offset += DEFAULT_FRAME_BYTES_MAX) {
      this.#frameWriter.frame(
        type,
        flags,
        stream.id,
        headerBlock.subarray(offset, offset + DEFAULT_FRAME_BYTES_MAX),
      );
      type = FrameType.CONTINUATION;
      flags = 0;
    }
    this.#frameWriter.frame(
      type,
      flags | Flag.END_HEADERS,
      stream.id,
      offset === 0 ? headerBlock : headerBlock.subarray(offset),
    );
  }

  pump(stream: Http2Stream): void {
    const allowedBytes = (): number =>
      this.#frameWriter.isFull ? 0 : Math.min(stream.sendWindow, this.#sendWindow, DEFAULT_FRAME_BYTES_MAX);
    const isQueueEmpty = stream.send(allowedBytes, (part, onSent) => {
      stream.sendWindow -= part.length;
      this.#sendWindow -= part.length;
      this.#sentBytes += part.length;
      this.#responseFrameCount += 1;
      this.#frameWriter.frame(FrameType.DATA, 0, stream.id, part, onSent);
    });
    if (isQueueEmpty) stream.drained();
    else this.#blockedStreams.add(stream);
  }

  consumed(stream: Http2Stream, bytes: number): void {
    if (this.#isClosed) return;
    this.#replenishWindow(bytes);
    stream.consumedBytes += bytes;
    const isBelowThreshold = stream.consumedBytes * 2 < this.options.streamWindowBytes;
    if (isBelowThreshold || stream.isWindowFrozen || stream.closed || stream.clientHasEnded) return;
    this.growWindow(stream, stream.consumedBytes);
    stream.consumedBytes = 0;
  }

  growWindow(stream: Http2Stream, bytes: number): void {
    this.#frameWriter.frame(FrameType.WINDOW_UPDATE, 0, stream.id, encodeUint32s(bytes));
    stream.receiveWindow += bytes;
  }

  sendEnd(stream: Http2Stream): void {
    this.#frameWriter.frame(FrameType.DATA, Flag.END_STREAM, stream.id, EMPTY_PAYLOAD);
  }

  finished(stream: Http2Stream): void {
    if (!stream.clientHasEnded) this.#resetAfterResponse(stream.id);
    this.#removeStream(stream);
  }

  sendReset(stream: Http2Stream, code: number): void {
    this.#frameWriter.frame(FrameType.RST_STREAM, 0, stream.id, encodeUint32s(code));
    if (!stream.clientHasEnded) this.#earlyEndedStreams.add(stream.id);
    this.#removeStream(stream);
  }

  closeSoon(): void {
    this.close();
    this.#forceCloseTimer ??= this.dependencies.clock.setTimer(FORCE_CLOSE_DELAY_MS, () => this.destroy());
  }

  /**
   * Resets a stream whose response is complete, because the rest of its request isn't needed (RFC 9113,
   * section 8.1).
   */
  #resetAfterResponse(id: number): void {
    this.#earlyEndedStreams.add(id);
    this.dependencies.clock.setTimer(RESET_DELAY_MS, () => {
      if (this.#isClosed) return;
      if (this.#earlyEndedStreams.has(id))
        this.#frameWriter.frame(FrameType.RST_STREAM, 0, id, encodeUint32s(ErrorCode.NO_ERROR));
      else this.ping(); // Sends a PING because curl 7.88 waits for one more frame, even though it has finished its request.
    });
  }

  #sendGoaway(lastStreamId: number, code: number, reason: Uint8Array): void {
    this.#frameWriter.frame(
      FrameType.GOAWAY,
      0,
      0,
      Buffer.concat([encodeUint32s(lastStreamId, code), reason]),
    );
  }

  #removeStream(stream: Http2Stream): void {
    this.#streams.delete(stream.id);
    this.#blockedStreams.delete(stream);
    this.#endIfIdle();
  }

  #endIfIdle(): void {
    if (!this.#isClosing || this.#streams.size > 0 || this.#isClosed) return;
    process.nextTick(() => {
      this.#frameWriter.flush();
      this.#socket.end();
    });
  }

  #resumeBlockedStreams(): void {
    for (const stream of [...this.#blockedStreams]) {
      if (this.#frameWriter.isFull || this.#sendWindow <= 0) return;
      // `pump` re-adds the stream at the end of the set if it is still blocked.
      this.#blockedStreams.delete(stream);
      this.pump(stream);
    }
  }

  #handleClose(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#frameReader.stop();
    this.#graceTimer?.cancel();
    this.#forceCloseTimer?.cancel();
    this.#headersTimer?.cancel();
    for (const stream of [...this.#streams.values()]) stream.abort();
    this.#streams.clear();
    this.#blockedStreams.clear();
    this.emit("close");
  }

  #read(chunk: Buffer): void {
    this.#lastReceivedAt = this.dependencies.clock.now();
    try {
      this.#frameReader.read(chunk);
      this.#updateHeadersTimer();
    } catch (error) {
      if (error instanceof ConnectionError) return this.#fail(error);
      if (!this.emit("bug", error)) throw error;
      this.#fail(new ConnectionError(ErrorCode.INTERNAL_ERROR, "the server has met a bug"));
    }
  }

  #fail({ code, message, limit }: ConnectionError): void {
    if (limit !== undefined) this.emit("limit", limit);
    this.goaway(code, Buffer.from(message));
    this.destroy();
  }

  /**
   * Starts or stops the header timeout. The timeout disconnects a client that doesn't finish sending a
   * request's headers or its first SETTINGS frame.
   */
  #updateHeadersTimer(): void {
    const { isAwaitingHeaders, completedFrameCount } = this.#frameReader;
    if (
      isAwaitingHeaders &&
      this.#headersTimer !== undefined &&
      completedFrameCount === this.#framesAtTimerStart
    )
      return;
    this.#headersTimer?.cancel();
    this.#headersTimer = undefined;
    this.#framesAtTimerStart = completedFrameCount;
    if (!isAwaitingHeaders || this.#isClosed) return;
    this.#headersTimer = this.dependencies.clock.setTimer(this.options.headersMs, () =>
      this.#fail(new ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, "headers took too long", "header-time")),
    );
  }

  #createFrameHandler(): FrameHandler {
    return {
      data: (id, data, bytes, isEnd) => this.#handleData(id, data, bytes, isEnd),
      headers: (id, block, isEnd) => this.#handleHeaders(id, block, isEnd),
      reset: (id) => this.#handleReset(id),
      settings: (payload) => this.#handleSettings(payload),
      ping: (payload, isAck) => this.#handlePing(payload, isAck),
      windowUpdate: (id, increment) => this.#handleWindowUpdate(id, increment),
    };
  }

  /**
   * Returns true if the stream is in HTTP/2's "idle" state: no request has used the id yet. Only a HEADERS
   * frame may open such a stream (RFC 9113, section 5.1).
   */
  #isIdleStream(id: number): boolean {
    return id % 2 === 0 || (id > this.#lastStreamId && !this.#isClosing);
  }

  /**
   * Charges the rate limit for a frame that costs the server more than the client, such as RST_STREAM or
   * PING.
   *
   * @throws {ConnectionError} The client sends too many such frames, or doesn't read the responses.
   */
  #countCostlyFrame(): void {
    this.#throwIfClientDoesNotRead();
    if (this.#costlyFrameLimit.take("", this.dependencies.clock.now()) > 0)
      throw new ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, "too many costly frames", "control-frames");
  }

  /** @throws {ConnectionError} The client doesn't read its responses. */
  #throwIfClientDoesNotRead(): void {
    if (this.#frameWriter.isStuck)
      throw new ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, "answers are not read", "unread-answers");
  }

  #handleHeaders(id: number, headerBlock: Buffer, endsStream: boolean): void {
    const headers = this.#headerDecoder.decode(headerBlock);
    if (headers === "undecodable")
      throw new ConnectionError(ErrorCode.COMPRESSION_ERROR, "invalid header block");
    const stream = this.#streams.get(id);
    if (stream !== undefined) return this.#handleTrailers(stream, headers, endsStream);
    if (id % 2 === 0) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "even stream identifier");
    if (id > this.#lastStreamId) {
      if (!this.#isClosing) this.#openStream(id, headers, endsStream);
      return;
    }
    if (!this.#earlyEndedStreams.has(id))
      throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "stream identifier lower than before");
    if (endsStream) this.#earlyEndedStreams.delete(id);
  }

  #openStream(id: number, headers: IncomingHttpHeaders | HeaderFault, endsStream: boolean): void {
    this.#throwIfClientDoesNotRead();
    this.#lastStreamId = id;
    const stream = new Http2Stream(id, this.#initialWindows, endsStream, this);
    if (this.#streams.size >= this.options.streamsMax) return this.#refuseStream(stream);
    this.#streams.set(id, stream);
    const { roles: fieldFlags } = this.#headerDecoder;
    const errorStatus = refusalStatus(headers, fieldFlags);
    if (headers === "too-large") this.emit("limit", "header-bytes" satisfies Http2Limit);
    if (errorStatus === BAD_REQUEST) return this.#refuseMalformed(stream);
    if (typeof headers === "string" || errorStatus !== undefined)
      return stream.respond({ ":status": errorStatus }, { endStream: true });
    if ((fieldFlags & Role.HEAD) !== 0) stream.isHead = true;
    if ((fieldFlags & Role.CONTENT_LENGTH) !== 0) {
      stream.remainingContentLength = Number(headers["content-length"]);
      if (!matchesContentLength(stream, 0, endsStream)) return this.#refuseMalformed(stream);
    }
    this.emit("stream", stream, headers);
    if (endsStream) stream.receive(EMPTY_PAYLOAD, true);
    else if ((fieldFlags & Role.EXPECT) !== 0) this.#sendContinue(stream, headers);
  }

  /**
   * Refuses a stream that exceeds the limit on concurrent streams. The client may retry the request, because
   * the application hasn't seen the request (RFC 9113, section 8.7).
   */
  #refuseStream(stream: Http2Stream): void {
    this.emit("limit", "streams" satisfies Http2Limit);
    this.#failStream(stream, ErrorCode.REFUSED_STREAM);
  }

  /** Sends `100 Continue` if the client waits for that status before it sends the request body. */
  #sendContinue(stream: Http2Stream, headers: IncomingHttpHeaders): void {
    const hasResponse = stream.headersSent || stream.closed;
    if (!hasResponse && headers.expect?.toLowerCase() === "100-continue")
      this.sendHeaders(stream, CONTINUE_HEADERS, false);
  }

  /** Trailers of a request are checked and dropped. */
  #handleTrailers(
    stream: Http2Stream,
    headers: IncomingHttpHeaders | HeaderFault,
    endsStream: boolean,
  ): void {
    if (stream.clientHasEnded) return this.#failStream(stream, ErrorCode.STREAM_CLOSED);
    const isMalformed = typeof headers === "string" || (this.#headerDecoder.roles & PSEUDO_HEADER_MASK) !== 0;
    if (isMalformed || !endsStream || !matchesContentLength(stream, 0, true))
      return this.#refuseMalformed(stream);
    stream.receive(EMPTY_PAYLOAD, true);
  }

  #handleData(id: number, data: Buffer, paddedBytes: number, endsStream: boolean): void {
    if (data.length === 0 && !endsStream) this.#countCostlyFrame();
    this.#unreadBytes += paddedBytes;
    if (this.#unreadBytes > this.options.connectionWindowBytes)
      throw new ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "flow-control window exceeded");
    const stream = this.#streams.get(id);
    if (stream === undefined) return this.#handleDataOnClosedStream(id, paddedBytes, endsStream);
    stream.receiveWindow -= paddedBytes;
    if (
      stream.clientHasEnded ||
      stream.receiveWindow < 0 ||
      !matchesContentLength(stream, data.length, endsStream)
    ) {
      this.#replenishWindow(paddedBytes);
      if (stream.clientHasEnded) return this.#failStream(stream, ErrorCode.STREAM_CLOSED);
      if (stream.receiveWindow < 0) return this.#failStream(stream, ErrorCode.FLOW_CONTROL_ERROR);
      return this.#refuseMalformed(stream);
    }
    if (data.length < paddedBytes) this.consumed(stream, paddedBytes - data.length);
    stream.receive(data, endsStream);
  }

  #handleDataOnClosedStream(id: number, bytes: number, endsStream: boolean): void {
    if (this.#isIdleStream(id)) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "DATA on an idle stream");
    this.#replenishWindow(bytes);
    if (id > this.#lastStreamId) return; // the stream began after GOAWAY was sent, so it is ignored
    if (!this.#earlyEndedStreams.has(id)) {
      this.#countCostlyFrame();
      this.#frameWriter.frame(FrameType.RST_STREAM, 0, id, encodeUint32s(ErrorCode.STREAM_CLOSED));
    } else if (endsStream) this.#earlyEndedStreams.delete(id);
  }

  /** Resets a stream because of a stream error (RFC 9113, section 5.4.2). */
  #failStream(stream: Http2Stream, code: number): void {
    this.#countCostlyFrame();
    stream.reset(code);
  }

  /** Responds to a malformed request with status 400, and resets its stream (RFC 9113, section 8.1.1). */
  #refuseMalformed(stream: Http2Stream): void {
    if (!stream.headersSent) stream.respond({ ":status": BAD_REQUEST });
    this.#failStream(stream, ErrorCode.PROTOCOL_ERROR);
  }

  /**
   * Credits `bytes` to the connection's flow-control window. A WINDOW_UPDATE is sent once half of the window
   * has been consumed.
   */
  #replenishWindow(bytes: number): void {
    this.#unreadBytes -= bytes;
    this.#consumedBytes += bytes;
    if (this.#consumedBytes * 2 < this.options.connectionWindowBytes) return;
    this.#frameWriter.frame(FrameType.WINDOW_UPDATE, 0, 0, encodeUint32s(this.#consumedBytes));
    this.#consumedBytes = 0;
  }

  #handleReset(id: number): void {
    this.#countCostlyFrame();
    const stream = this.#streams.get(id);
    if (stream === undefined) {
      if (this.#isIdleStream(id))
        throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "RST_STREAM on an idle stream");
      return this.#earlyEndedStreams.delete(id);
    }
    this.#removeStream(stream);
    stream.abort();
  }

  #handleSettings(payload: Buffer): void {
    this.#countCostlyFrame();
    for (let offset = 0; offset < payload.length; offset += 6)
      this.#applySetting(payload.readUInt16BE(offset), payload.readUInt32BE(offset + 2));
    this.#frameWriter.frame(FrameType.SETTINGS, Flag.ACK, 0, EMPTY_PAYLOAD);
    this.#resumeBlockedStreams();
  }

  #applySetting(setting: number, value: number): void {
    switch (setting) {
      case Setting.ENABLE_PUSH: // only validated, because this server never pushes
        if (value > 1) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "ENABLE_PUSH is 0 or 1");
        return;
      case Setting.INITIAL_WINDOW_SIZE: {
        // The new size applies to open streams as well (RFC 9113, section 6.9.2).
        const windowDelta = value - this.#initialWindows.send;
        let largestWindow = value;
        for (const stream of this.#streams.values()) {
          stream.sendWindow += windowDelta;
          largestWindow = Math.max(largestWindow, stream.sendWindow);
        }
        if (largestWindow > WINDOW_BYTES_MAX)
          throw new ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "window too large");
        this.#initialWindows = { ...this.#initialWindows, send: value };
        return;
      }
      case Setting.MAX_FRAME_SIZE:
        // The value is only validated. This server never sends frames above the default size, because large
        // frames would delay other streams.
        if (value < DEFAULT_FRAME_BYTES_MAX || value > FRAME_BYTES_MAX)
          throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "invalid maximum frame size");
        return;
      default: // HEADER_TABLE_SIZE is irrelevant because responses use no dynamic table; unknown settings are ignored
        return;
    }
  }

  #handlePing(payload: Buffer, isAck: boolean): void {
    if (isAck) return this.#pingCallbacks.shift()?.();
    this.#countCostlyFrame();
    this.#frameWriter.frame(FrameType.PING, Flag.ACK, 0, payload);
    this.emit("ping", payload);
  }

  #handleWindowUpdate(id: number, increment: number): void {
    if (id === 0) {
      this.#sendWindow += increment;
      if (increment === 0) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "window increment of 0");
      if (this.#sendWindow > WINDOW_BYTES_MAX)
        throw new ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "window too large");
      return this.#resumeBlockedStreams();
    }
    const stream = this.#streams.get(id);
    if (stream === undefined) {
      if (this.#isIdleStream(id))
        throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "WINDOW_UPDATE on an idle stream");
      return;
    }
    stream.sendWindow += increment;
    if (increment === 0) return this.#failStream(stream, ErrorCode.PROTOCOL_ERROR);
    if (stream.sendWindow > WINDOW_BYTES_MAX) return this.#failStream(stream, ErrorCode.FLOW_CONTROL_ERROR);
    if (this.#blockedStreams.delete(stream)) this.pump(stream);
  }
}

/**
 * Subtracts received body bytes from the request's remaining `content-length`.
 *
 * @returns False if the body is longer than `content-length`, or has ended and is shorter.
 */
function matchesContentLength(stream: Http2Stream, bytes: number, endsStream: boolean): boolean {
  if (stream.remainingContentLength === undefined) return true;
  stream.remainingContentLength -= bytes;
  return endsStream ? stream.remainingContentLength === 0 : stream.remainingContentLength >= 0;
}

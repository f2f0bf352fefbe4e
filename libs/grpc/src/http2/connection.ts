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
  FRAME_BYTES,
  FRAME_BYTES_MAX,
  FrameType,
  Setting,
  settingsPayload,
  STREAM_MAX,
  uint32s,
  WINDOW_BYTES,
  WINDOW_BYTES_MAX,
} from "./frames";
import {
  HeaderDecoder,
  LIST_BYTES_MAX,
  type HeaderFault,
  BAD_REQUEST,
  refusalStatus,
} from "./header-decoder";
import { encodeHeaders, NO_TABLE } from "./header-encoder";
import { PSEUDO, Role } from "./header-field";
import { Http2FrameWriter } from "./frame-writer";
import { Http2Stream, type StreamConnection, type StreamWindows } from "./stream";

export interface Http2ConnectionOptions {
  /** Bytes that a client may send on one stream before they are read. */
  readonly streamWindowBytes: number;
  /** Bytes that a client may send on all streams together before they are read. It is at least 64 KiB. */
  readonly connectionWindowBytes: number;
  /**
   * Limits frames that cost the server more than the client: resets, settings, pings, empty data. A client
   * above it is disconnected.
   */
  readonly resets: RateLimitOptions;
  /** Requests that a client may have open at once. More are refused, and the client may repeat them. */
  readonly streamsMax: number;
  /**
   * How long the first settings, or the headers of a request, may take once they have begun, in milliseconds.
   */
  readonly headersMs: number;
}

export interface Http2ConnectionDependencies {
  readonly socket: Duplex;
  readonly clock: Clock;
  readonly chunks: ChunkPool;
}

/**
 * How long new requests are still accepted after `close`, unless the client acknowledges the GOAWAY earlier.
 */
const GOAWAY_GRACE_MS = 500;
/**
 * The time between a response and the reset of a request that isn't complete. Some clients, such as curl
 * 7.88, lose a response that arrives together with the reset.
 */
const RESET_DELAY_MS = 50;
/** How long running requests have after `closeSoon`. */
const CLOSE_SOON_MS = 2000;
const CONTINUE = { ":status": 100 };
const EMPTY = Buffer.alloc(0);

/**
 * The server side of one HTTP/2 connection (RFC 9113), without server push and priorities. It needs much less
 * CPU time than Node's `ServerHttp2Session`, see `http2.bench.ts`.
 *
 * Events: "stream" with an {@link Http2Stream} and its headers, "ping" with the payload, "limit" with the
 * {@link Http2Limit} that the client has reached, "bug" with an exception that has ended the connection,
 * "close".
 */
export class Http2Connection extends EventEmitter implements StreamConnection {
  readonly #socket: Duplex;
  readonly #output: Http2FrameWriter;
  readonly #decoder = new HeaderDecoder();
  readonly #costlyFrameLimit: RateLimit;
  readonly #streams = new Map<number, Http2Stream>();
  /** Streams with data to send that flow control holds back, the longest waiting first. */
  readonly #blocked = new Set<Http2Stream>();
  readonly #pingCallbacks: (() => void)[] = [];
  readonly #reader: FrameReader;
  readonly #endedEarly = new EarlyEndedStreams();
  #lastStreamId = 0;
  #sendWindow = WINDOW_BYTES;
  /** The initial flow-control windows of a new stream. */
  #initialWindows: StreamWindows;
  /** Bytes received but not read yet. */
  #unreadBytes = 0;
  /** Bytes read since the last WINDOW_UPDATE frame. */
  #consumedBytes = 0;
  #hasSentHeaders = false;
  /** Set by `close`. When it fires, no more requests are accepted. */
  #graceTimer: Timer | undefined;
  #forceCloseTimer: Timer | undefined;
  /** Runs while headers are incomplete. */
  #headersTimer: Timer | undefined;
  /** The number of complete frames at the time when `#headersTimer` was started. */
  #framesAtTimerStart = 0;
  /** True after GOAWAY: later streams are ignored. */
  #isClosing = false;
  #isClosed = false;
  #receivedAt: Instant;
  #responseFrames = 0;
  #sentBytes = 0;

  constructor(
    private readonly options: Http2ConnectionOptions,
    private readonly dependencies: Http2ConnectionDependencies,
  ) {
    super();
    const { socket, chunks, clock } = dependencies;
    const { streamWindowBytes, connectionWindowBytes, resets } = options;
    this.#socket = socket;
    this.#receivedAt = clock.now();
    this.#costlyFrameLimit = new RateLimit(resets);
    this.#output = new Http2FrameWriter(socket, chunks, () => this.#pumpBlocked());
    // Until the client knows the server's settings, it may send 65,535 bytes.
    this.#initialWindows = { send: WINDOW_BYTES, receive: Math.max(streamWindowBytes, WINDOW_BYTES) };
    this.#reader = new FrameReader(this.#createFrameHandler());
    const settings = settingsPayload({
      [Setting.MAX_CONCURRENT_STREAMS]: options.streamsMax,
      [Setting.INITIAL_WINDOW_SIZE]: streamWindowBytes,
      [Setting.MAX_HEADER_LIST_SIZE]: LIST_BYTES_MAX,
    });
    this.#output.frame(FrameType.SETTINGS, 0, 0, settings);
    const windowIncrement = connectionWindowBytes - WINDOW_BYTES;
    if (windowIncrement > 0) this.#output.frame(FrameType.WINDOW_UPDATE, 0, 0, uint32s(windowIncrement));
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
    return this.#receivedAt;
  }

  /** The number of open streams. */
  get streamCount(): number {
    return this.#streams.size;
  }

  /** Bytes of responses that wait for the client. */
  get unsentBytes(): number {
    let bytes = this.#socket.writableLength;
    for (const stream of this.#blocked) bytes += stream.writableLength;
    return bytes;
  }

  /** The bytes of responses that flow control has let pass. */
  get sentBytes(): number {
    return this.#sentBytes;
  }

  /** The number of frames that were sent for responses. */
  get responseFrames(): number {
    return this.#responseFrames;
  }

  /**
   * Sends a PING frame.
   *
   * @param onAck Called if the client acknowledges it.
   */
  ping(onAck: () => void = () => undefined): void {
    this.#pingCallbacks.push(onAck);
    this.#output.frame(FrameType.PING, 0, 0, Buffer.alloc(8));
  }

  /**
   * Asks the client for no more requests, and closes the connection when the open streams have ended.
   * Requests that the client sent before it knew are still served (RFC 9113, section 6.8).
   */
  close(): void {
    if (this.#isClosing || this.#graceTimer !== undefined) return;
    const end = (): void => {
      this.#graceTimer?.cancel();
      if (this.#isClosing || this.#isClosed) return;
      this.goaway(ErrorCode.NO_ERROR);
      this.#endIfIdle();
    };
    this.#sendGoaway(STREAM_MAX, ErrorCode.NO_ERROR, EMPTY);
    this.#graceTimer = this.dependencies.clock.setTimer(GOAWAY_GRACE_MS, end);
    this.ping(end);
  }

  /**
   * Tells the client that its later streams are ignored.
   *
   * @param code One of RFC 9113, section 7.
   */
  goaway(code: number, reason: Uint8Array = EMPTY): void {
    this.#isClosing = true;
    this.#sendGoaway(this.#lastStreamId, code, reason);
  }

  /**
   * Aborts all streams and closes the connection. Frames already written are still sent if the socket takes
   * them at once.
   */
  destroy(): void {
    if (this.#isClosed) return;
    this.#output.flush();
    this.#socket.end();
    setImmediate(() => this.#socket.destroy());
    this.#handleClose();
  }

  // Called by the streams.

  sendHeaders(stream: Http2Stream, headers: OutgoingHttpHeaders, isEnd: boolean): void {
    this.#responseFrames += 1;
    let block = encodeHeaders(headers);
    if (!this.#hasSentHeaders) {
      this.#hasSentHeaders = true;
      block = Buffer.concat([NO_TABLE, block]);
    }
    let flags = isEnd ? Flag.END_STREAM : 0;
    let type: number = FrameType.HEADERS;
    let offset = 0;
    for (; block.length - offset > FRAME_BYTES; offset += FRAME_BYTES) {
      this.#output.frame(type, flags, stream.id, block.subarray(offset, offset + FRAME_BYTES));
      type = FrameType.CONTINUATION;
      flags = 0;
    }
    this.#output.frame(
      type,
      flags | Flag.END_HEADERS,
      stream.id,
      offset === 0 ? block : block.subarray(offset),
    );
  }

  pump(stream: Http2Stream): void {
    const allowedBytes = (): number =>
      this.#output.isFull ? 0 : Math.min(stream.sendWindow, this.#sendWindow, FRAME_BYTES);
    const isEmpty = stream.send(allowedBytes, (part, sent) => {
      stream.sendWindow -= part.length;
      this.#sendWindow -= part.length;
      this.#sentBytes += part.length;
      this.#responseFrames += 1;
      this.#output.frame(FrameType.DATA, 0, stream.id, part, sent);
    });
    if (isEmpty) stream.drained();
    else this.#blocked.add(stream);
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
    this.#output.frame(FrameType.WINDOW_UPDATE, 0, stream.id, uint32s(bytes));
    stream.receiveWindow += bytes;
  }

  sendEnd(stream: Http2Stream): void {
    this.#output.frame(FrameType.DATA, Flag.END_STREAM, stream.id, EMPTY);
  }

  finished(stream: Http2Stream): void {
    if (!stream.clientHasEnded) this.#resetAfterResponse(stream.id);
    this.#forget(stream);
  }

  sendReset(stream: Http2Stream, code: number): void {
    this.#output.frame(FrameType.RST_STREAM, 0, stream.id, uint32s(code));
    if (!stream.clientHasEnded) this.#endedEarly.add(stream.id);
    this.#forget(stream);
  }

  closeSoon(): void {
    this.close();
    this.#forceCloseTimer ??= this.dependencies.clock.setTimer(CLOSE_SOON_MS, () => this.destroy());
  }

  /**
   * Resets a stream whose response is complete, because the rest of its request isn't needed (RFC 9113,
   * section 8.1).
   */
  #resetAfterResponse(id: number): void {
    this.#endedEarly.add(id);
    this.dependencies.clock.setTimer(RESET_DELAY_MS, () => {
      if (this.#isClosed) return;
      if (this.#endedEarly.has(id))
        this.#output.frame(FrameType.RST_STREAM, 0, id, uint32s(ErrorCode.NO_ERROR));
      else this.ping(); // curl 7.88 has ended its request by now, but waits for another frame
    });
  }

  #sendGoaway(lastStream: number, code: number, reason: Uint8Array): void {
    this.#output.frame(FrameType.GOAWAY, 0, 0, Buffer.concat([uint32s(lastStream, code), reason]));
  }

  #forget(stream: Http2Stream): void {
    this.#streams.delete(stream.id);
    this.#blocked.delete(stream);
    this.#endIfIdle();
  }

  #endIfIdle(): void {
    if (!this.#isClosing || this.#streams.size > 0 || this.#isClosed) return;
    process.nextTick(() => {
      this.#output.flush();
      this.#socket.end();
    });
  }

  #pumpBlocked(): void {
    for (const stream of [...this.#blocked]) {
      if (this.#output.isFull || this.#sendWindow <= 0) return;
      this.#blocked.delete(stream); // `pump` adds it again at the end if it is still blocked
      this.pump(stream);
    }
  }

  #handleClose(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#reader.stop();
    this.#graceTimer?.cancel();
    this.#forceCloseTimer?.cancel();
    this.#headersTimer?.cancel();
    for (const stream of [...this.#streams.values()]) stream.abort();
    this.#streams.clear();
    this.#blocked.clear();
    this.emit("close");
  }

  #read(chunk: Buffer): void {
    this.#receivedAt = this.dependencies.clock.now();
    try {
      this.#reader.read(chunk);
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
   * Starts or stops the timer that disconnects a client which begins to send headers, or its first settings,
   * and doesn't finish.
   */
  #updateHeadersTimer(): void {
    const { isAwaitingHeaders, completed } = this.#reader;
    if (isAwaitingHeaders && this.#headersTimer !== undefined && completed === this.#framesAtTimerStart)
      return;
    this.#headersTimer?.cancel();
    this.#headersTimer = undefined;
    this.#framesAtTimerStart = completed;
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

  /** True if no request has used this stream yet. Only HEADERS may begin one (RFC 9113, section 5.1). */
  #isIdle(id: number): boolean {
    return id % 2 === 0 || (id > this.#lastStreamId && !this.#isClosing);
  }

  /**
   * Counts a frame that costs the server more than the client.
   *
   * @throws {ConnectionError} The client sends too many such frames, or doesn't read the responses.
   */
  #countCostlyFrame(): void {
    this.#checkClientReads();
    if (this.#costlyFrameLimit.take("", this.dependencies.clock.now()) > 0)
      throw new ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, "too many costly frames", "control-frames");
  }

  /** @throws {ConnectionError} The client doesn't read its responses. */
  #checkClientReads(): void {
    if (this.#output.isStuck)
      throw new ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, "answers are not read", "unread-answers");
  }

  #handleHeaders(id: number, block: Buffer, isEnd: boolean): void {
    const headers = this.#decoder.decode(block);
    if (headers === "undecodable")
      throw new ConnectionError(ErrorCode.COMPRESSION_ERROR, "invalid header block");
    const stream = this.#streams.get(id);
    if (stream !== undefined) return this.#handleTrailers(stream, headers, isEnd);
    if (id % 2 === 0) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "even stream identifier");
    if (id > this.#lastStreamId) {
      if (!this.#isClosing) this.#open(id, headers, isEnd);
      return;
    }
    if (!this.#endedEarly.has(id))
      throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "stream identifier lower than before");
    if (isEnd) this.#endedEarly.delete(id);
  }

  #open(id: number, headers: IncomingHttpHeaders | HeaderFault, isEnd: boolean): void {
    this.#checkClientReads();
    this.#lastStreamId = id;
    const stream = new Http2Stream(id, this.#initialWindows, isEnd, this);
    if (this.#streams.size >= this.options.streamsMax) return this.#refuseStream(stream);
    this.#streams.set(id, stream);
    const { roles } = this.#decoder;
    const refusal = refusalStatus(headers, roles);
    if (headers === "too-large") this.emit("limit", "header-bytes" satisfies Http2Limit);
    if (refusal === BAD_REQUEST) return this.#refuseMalformed(stream);
    if (typeof headers === "string" || refusal !== undefined)
      return stream.respond({ ":status": refusal }, { endStream: true });
    if ((roles & Role.HEAD) !== 0) stream.isHead = true;
    if ((roles & Role.CONTENT_LENGTH) !== 0) {
      stream.contentLeft = Number(headers["content-length"]);
      if (!matchesContentLength(stream, 0, isEnd)) return this.#refuseMalformed(stream);
    }
    this.emit("stream", stream, headers);
    if (isEnd) stream.receive(EMPTY, true);
    else if ((roles & Role.EXPECT) !== 0) this.#sendContinue(stream, headers);
  }

  /**
   * Refuses a stream above the limit. The client may repeat the request, because the application hasn't seen
   * it (RFC 9113, section 8.7).
   */
  #refuseStream(stream: Http2Stream): void {
    this.emit("limit", "streams" satisfies Http2Limit);
    this.#failStream(stream, ErrorCode.REFUSED_STREAM);
  }

  /** Sends `100 Continue` to a client that waits for it before it sends the body. */
  #sendContinue(stream: Http2Stream, headers: IncomingHttpHeaders): void {
    const hasResponse = stream.headersSent || stream.closed;
    if (!hasResponse && headers.expect?.toLowerCase() === "100-continue")
      this.sendHeaders(stream, CONTINUE, false);
  }

  /** Trailers of a request are checked and dropped. */
  #handleTrailers(stream: Http2Stream, headers: IncomingHttpHeaders | HeaderFault, isEnd: boolean): void {
    if (stream.clientHasEnded) return this.#failStream(stream, ErrorCode.STREAM_CLOSED);
    const isMalformed = typeof headers === "string" || (this.#decoder.roles & PSEUDO) !== 0;
    if (isMalformed || !isEnd || !matchesContentLength(stream, 0, true)) return this.#refuseMalformed(stream);
    stream.receive(EMPTY, true);
  }

  #handleData(id: number, data: Buffer, bytes: number, isEnd: boolean): void {
    if (data.length === 0 && !isEnd) this.#countCostlyFrame();
    this.#unreadBytes += bytes;
    if (this.#unreadBytes > this.options.connectionWindowBytes)
      throw new ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "flow-control window exceeded");
    const stream = this.#streams.get(id);
    if (stream === undefined) return this.#handleDataOnClosedStream(id, bytes, isEnd);
    stream.receiveWindow -= bytes;
    if (
      stream.clientHasEnded ||
      stream.receiveWindow < 0 ||
      !matchesContentLength(stream, data.length, isEnd)
    ) {
      this.#replenishWindow(bytes);
      if (stream.clientHasEnded) return this.#failStream(stream, ErrorCode.STREAM_CLOSED);
      if (stream.receiveWindow < 0) return this.#failStream(stream, ErrorCode.FLOW_CONTROL_ERROR);
      return this.#refuseMalformed(stream);
    }
    if (data.length < bytes) this.consumed(stream, bytes - data.length);
    stream.receive(data, isEnd);
  }

  #handleDataOnClosedStream(id: number, bytes: number, isEnd: boolean): void {
    if (this.#isIdle(id)) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "DATA on an idle stream");
    this.#replenishWindow(bytes);
    if (id > this.#lastStreamId) return; // GOAWAY was sent
    if (!this.#endedEarly.has(id)) {
      this.#countCostlyFrame();
      this.#output.frame(FrameType.RST_STREAM, 0, id, uint32s(ErrorCode.STREAM_CLOSED));
    } else if (isEnd) this.#endedEarly.delete(id);
  }

  /** Resets a stream because of a stream error (RFC 9113, section 5.4.2). */
  #failStream(stream: Http2Stream, code: number): void {
    this.#countCostlyFrame();
    stream.reset(code);
  }

  /**
   * Malformed requests are a stream error, and the client should see a status, too (RFC 9113, section 8.1.1).
   */
  #refuseMalformed(stream: Http2Stream): void {
    if (!stream.headersSent) stream.respond({ ":status": BAD_REQUEST });
    this.#failStream(stream, ErrorCode.PROTOCOL_ERROR);
  }

  /** Returns bytes to the connection's window. */
  #replenishWindow(bytes: number): void {
    this.#unreadBytes -= bytes;
    this.#consumedBytes += bytes;
    if (this.#consumedBytes * 2 < this.options.connectionWindowBytes) return;
    this.#output.frame(FrameType.WINDOW_UPDATE, 0, 0, uint32s(this.#consumedBytes));
    this.#consumedBytes = 0;
  }

  #handleReset(id: number): void {
    this.#countCostlyFrame();
    const stream = this.#streams.get(id);
    if (stream === undefined) {
      if (this.#isIdle(id))
        throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "RST_STREAM on an idle stream");
      return this.#endedEarly.delete(id);
    }
    this.#forget(stream);
    stream.abort();
  }

  #handleSettings(payload: Buffer): void {
    this.#countCostlyFrame();
    for (let offset = 0; offset < payload.length; offset += 6)
      this.#applySetting(payload.readUInt16BE(offset), payload.readUInt32BE(offset + 2));
    this.#output.frame(FrameType.SETTINGS, Flag.ACK, 0, EMPTY);
    this.#pumpBlocked();
  }

  #applySetting(setting: number, value: number): void {
    switch (setting) {
      case Setting.ENABLE_PUSH: // nothing is pushed
        if (value > 1) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "ENABLE_PUSH is 0 or 1");
        return;
      case Setting.INITIAL_WINDOW_SIZE: {
        // The new size applies to open streams as well (RFC 9113, section 6.9.2).
        const change = value - this.#initialWindows.send;
        let largest = value;
        for (const stream of this.#streams.values()) {
          stream.sendWindow += change;
          largest = Math.max(largest, stream.sendWindow);
        }
        if (largest > WINDOW_BYTES_MAX)
          throw new ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "window too large");
        this.#initialWindows = { ...this.#initialWindows, send: value };
        return;
      }
      case Setting.MAX_FRAME_SIZE:
        // Larger frames are never sent, because other streams would wait behind them.
        if (value < FRAME_BYTES || value > FRAME_BYTES_MAX)
          throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "invalid maximum frame size");
        return;
      default: // HEADER_TABLE_SIZE doesn't matter without a table, and unknown settings are ignored
        return;
    }
  }

  #handlePing(payload: Buffer, isAck: boolean): void {
    if (isAck) return this.#pingCallbacks.shift()?.();
    this.#countCostlyFrame();
    this.#output.frame(FrameType.PING, Flag.ACK, 0, payload);
    this.emit("ping", payload);
  }

  #handleWindowUpdate(id: number, increment: number): void {
    if (id === 0) {
      this.#sendWindow += increment;
      if (increment === 0) throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "window increment of 0");
      if (this.#sendWindow > WINDOW_BYTES_MAX)
        throw new ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "window too large");
      return this.#pumpBlocked();
    }
    const stream = this.#streams.get(id);
    if (stream === undefined) {
      if (this.#isIdle(id))
        throw new ConnectionError(ErrorCode.PROTOCOL_ERROR, "WINDOW_UPDATE on an idle stream");
      return;
    }
    stream.sendWindow += increment;
    if (increment === 0) return this.#failStream(stream, ErrorCode.PROTOCOL_ERROR);
    if (stream.sendWindow > WINDOW_BYTES_MAX) return this.#failStream(stream, ErrorCode.FLOW_CONTROL_ERROR);
    if (this.#blocked.delete(stream)) this.pump(stream);
  }
}

/**
 * Counts received bytes against `content-length`.
 *
 * @returns False if they are too many, or too few at the end.
 */
function matchesContentLength(stream: Http2Stream, bytes: number, isEnd: boolean): boolean {
  if (stream.contentLeft === undefined) return true;
  stream.contentLeft -= bytes;
  return isEnd ? stream.contentLeft === 0 : stream.contentLeft >= 0;
}

import { EventEmitter } from "node:events";
import type { OutgoingHttpHeaders } from "node:http2";
import { compactLastChunk } from "@quorate/base";
import type { WriteCallback } from "./frame-writer";

/** The methods of an HTTP/2 connection that its streams call. */
export interface StreamConnection {
  sendHeaders(stream: Http2Stream, headers: OutgoingHttpHeaders, endsStream: boolean): void;
  /** Sends queued data as far as the flow-control windows allow. */
  pump(stream: Http2Stream): void;
  /**
   * Reports that the application has read `bytes` received bytes, so the flow-control windows can be
   * replenished.
   */
  consumed(stream: Http2Stream, bytes: number): void;
  /** Sends WINDOW_UPDATE, so that the client may send `bytes` more bytes. */
  growWindow(stream: Http2Stream, bytes: number): void;
  /** Ends the stream without trailers. */
  sendEnd(stream: Http2Stream): void;
  /** Reports that END_STREAM was sent. */
  finished(stream: Http2Stream): void;
  /** Sends RST_STREAM. */
  sendReset(stream: Http2Stream, code: number): void;
  /**
   * Stops accepting requests, and closes the connection after a short grace period, even if streams are still
   * open.
   */
  closeSoon(): void;
}

/** The flow-control windows of a new stream, in bytes. */
export interface StreamWindows {
  readonly send: number;
  readonly receive: number;
}

/**
 * The high-water mark of the send queue: `write` returns false while more bytes than this are queued, as in
 * Node.
 */
const QUEUED_BYTES_MAX = 16 * 1024;

/**
 * An HTTP/2 stream: one request and its response. The stream emits the events "data", "end", "close", "drain"
 * and "wantTrailers", like Node's `ServerHttp2Stream`. Unlike in Node, "data" is emitted synchronously, so
 * listeners must be added during the connection's "stream" event.
 */
export class Http2Stream extends EventEmitter {
  headersSent = false;
  /** True after the response has ended or either side has reset the stream. */
  closed = false;
  /**
   * The stream's send window: how many bytes flow control still allows the server to send. The window can
   * become negative if the client lowers its initial window size (RFC 9113, section 6.9.2).
   */
  sendWindow: number;
  /** The stream's receive window: how many bytes flow control still allows the client to send. */
  receiveWindow: number;
  /** Bytes read since the last WINDOW_UPDATE frame. */
  consumedBytes = 0;
  /** The bytes that are still to come, according to the request's `content-length`. */
  remainingContentLength: number | undefined = undefined;
  /**
   * While true, the client gets no WINDOW_UPDATE for this stream, even when its bytes are read. This applies
   * backpressure to one stream without blocking the other streams.
   */
  isWindowFrozen = false;
  /** True for HEAD: the response has no body. */
  isHead = false;
  readonly #sendQueue: { readonly bytes: Uint8Array; readonly sent: WriteCallback | undefined }[] = [];
  /** How many bytes of the send queue's first item have been sent already. */
  #sentBytesOfFirstItem = 0;
  #queuedBytes = 0;
  #needsDrain = false;
  #hasEmittedWantTrailers = false;
  /** True after `end` was called. Queued data may still be unsent. */
  #isEnding = false;
  readonly #undeliveredChunks: Buffer[] = [];
  #isPaused = false;
  #clientHasEnded: boolean;
  /** True if the client has ended its request, but the "end" event hasn't been emitted yet. */
  #hasUndeliveredEnd = false;

  constructor(
    readonly id: number,
    windows: StreamWindows,
    clientHasEnded: boolean,
    private readonly connection: StreamConnection,
  ) {
    super();
    this.sendWindow = windows.send;
    this.receiveWindow = windows.receive;
    this.#clientHasEnded = clientHasEnded;
  }

  get writable(): boolean {
    return !this.#isEnding && !this.closed;
  }

  get writableLength(): number {
    return this.#queuedBytes;
  }

  /** True if the request is complete. */
  get clientHasEnded(): boolean {
    return this.#clientHasEnded;
  }

  /**
   * Sends the response headers. With `endStream`, the headers are the whole response. No-op on a closed
   * stream.
   */
  respond(headers: OutgoingHttpHeaders, { endStream = false }: { endStream?: boolean } = {}): void {
    if (this.closed) return;
    this.headersSent = true;
    this.connection.sendHeaders(this, headers, endStream);
    if (endStream) this.#finish();
  }

  /** Ends the response. No-op on a closed stream. */
  sendTrailers(headers: OutgoingHttpHeaders): void {
    if (this.closed) return;
    this.connection.sendHeaders(this, headers, true);
    this.#finish();
  }

  /**
   * Sends a part of the response body. For a HEAD request, the bytes are dropped.
   *
   * @param onSent Called when the memory of `bytes` may be reused. If the callback gets an error, the socket
   *   may still read that memory.
   * @returns false if the caller should wait for "drain".
   */
  write(bytes: Uint8Array, onSent?: WriteCallback): boolean {
    this.#enqueue(bytes, onSent);
    this.connection.pump(this);
    this.#needsDrain ||= this.#queuedBytes > QUEUED_BYTES_MAX;
    return !this.#needsDrain;
  }

  /**
   * Ends the response once all queued data is sent. The stream then emits "wantTrailers", whose listener must
   * call `sendTrailers`. If there is no listener, the response ends without trailers.
   */
  end(lastChunk?: Uint8Array): void {
    if (lastChunk !== undefined) this.#enqueue(lastChunk, undefined);
    this.#isEnding = true;
    this.connection.pump(this);
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /**
   * Makes the stream emit an empty "data" event when it resumes, before any real data. This helps a reader
   * that paused with unprocessed messages: the event lets it process them first. The new frames stay unread
   * in this stream meanwhile, so the client's flow-control window isn't replenished.
   */
  emitEmptyDataOnResume(): void {
    this.#undeliveredChunks.unshift(Buffer.alloc(0));
  }

  pause(): this {
    this.#isPaused = true;
    return this;
  }

  resume(): this {
    this.#isPaused = false;
    this.#emitReceivedData();
    return this;
  }

  /**
   * Resumes flow-control updates for this stream (see {@link isWindowFrozen}), and immediately lets the
   * client send `bytes` more bytes.
   */
  growWindow(bytes: number): void {
    this.isWindowFrozen = false;
    if (!this.closed && !this.#clientHasEnded) this.connection.growWindow(this, bytes);
  }

  /**
   * Aborts the request and its response with RST_STREAM. No-op on a closed stream.
   *
   * @param code An HTTP/2 error code (RFC 9113, section 7).
   */
  reset(code: number): void {
    if (this.closed) return;
    this.connection.sendReset(this, code);
    this.abort();
  }

  /** Ends this stream by ending its connection. */
  closeConnection(): void {
    if (!this.closed) this.connection.closeSoon();
  }

  /** Drops everything queued, because the stream was reset or the connection is closed. */
  abort(): void {
    if (this.closed) return;
    this.closed = true;
    for (const { sent } of this.#sendQueue.splice(0)) {
      // The callback gets an error so that the caller doesn't reuse the memory: the socket may still hold a
      // part of the first queued item.
      if (sent !== undefined) process.nextTick(sent, new Error("The stream was reset"));
    }
    this.#queuedBytes = 0;
    for (const { length } of this.#undeliveredChunks.splice(0)) this.connection.consumed(this, length);
    process.nextTick(() => this.emit("close"));
  }

  /**
   * Passes the queued response data to the `send` callback, in parts of at most `allowedBytes()` bytes.
   *
   * @returns false if data remains in the queue.
   */
  send(
    allowedBytes: () => number,
    send: (part: Uint8Array, sent: WriteCallback | undefined) => void,
  ): boolean {
    for (let firstItem = this.#sendQueue[0]; firstItem !== undefined; firstItem = this.#sendQueue[0]) {
      const remainingBytes = firstItem.bytes.length - this.#sentBytesOfFirstItem;
      const length = Math.min(remainingBytes, allowedBytes());
      if (length <= 0 && remainingBytes > 0) return false;
      const part = firstItem.bytes.subarray(this.#sentBytesOfFirstItem, this.#sentBytesOfFirstItem + length);
      this.#queuedBytes -= length;
      if (length < remainingBytes) {
        this.#sentBytesOfFirstItem += length;
        send(part, undefined);
        continue;
      }
      this.#sendQueue.shift();
      this.#sentBytesOfFirstItem = 0;
      if (length > 0) send(part, firstItem.sent);
      else if (firstItem.sent !== undefined) process.nextTick(firstItem.sent);
    }
    return true;
  }

  /** Called by the connection when this stream's send queue is empty. */
  drained(): void {
    if (this.#needsDrain) {
      this.#needsDrain = false;
      process.nextTick(() => this.emit("drain"));
    }
    if (!this.#isEnding || this.closed || this.#hasEmittedWantTrailers) return;
    this.#hasEmittedWantTrailers = true;
    if (this.emit("wantTrailers")) return;
    this.connection.sendEnd(this);
    this.#finish();
  }

  receive(payload: Buffer, endsStream: boolean): void {
    if (endsStream) {
      this.#clientHasEnded = true;
      this.#hasUndeliveredEnd = true;
    }
    if (payload.length > 0) this.#undeliveredChunks.push(payload);
    // While the stream is paused, merge small chunks to save memory. Don't merge into an empty chunk:
    // `emitEmptyDataOnResume` queued it, and it must stay empty.
    if (this.#isPaused && this.#undeliveredChunks.at(-2)?.length !== 0)
      compactLastChunk(this.#undeliveredChunks);
    this.#emitReceivedData();
  }

  #enqueue(bytes: Uint8Array, onSent: WriteCallback | undefined): void {
    if (this.closed || this.isHead) {
      if (onSent !== undefined) process.nextTick(onSent);
      return;
    }
    this.#sendQueue.push({ bytes, sent: onSent });
    this.#queuedBytes += bytes.length;
  }

  #finish(): void {
    this.connection.finished(this);
    this.abort();
  }

  #emitReceivedData(): void {
    while (!this.#isPaused && !this.closed && this.#undeliveredChunks.length > 0) {
      const payload = this.#undeliveredChunks.shift()!;
      this.emit("data", payload);
      this.connection.consumed(this, payload.length);
    }
    if (this.#isPaused || this.closed || !this.#hasUndeliveredEnd) return;
    this.#hasUndeliveredEnd = false;
    this.emit("end");
  }
}

import { EventEmitter } from "node:events";
import type { OutgoingHttpHeaders } from "node:http2";
import { compactLastChunk } from "@quorate/base";
import type { WriteCallback } from "./frame-writer";

/** The connection as its streams use it. */
export interface StreamConnection {
  sendHeaders(stream: Http2Stream, headers: OutgoingHttpHeaders, isEnd: boolean): void;
  /** Sends queued data as far as the flow-control windows allow. */
  pump(stream: Http2Stream): void;
  /** Reports that received bytes were read, so the client may send as many again. */
  consumed(stream: Http2Stream, bytes: number): void;
  /** Sends WINDOW_UPDATE, so that the client may send `bytes` more bytes. */
  growWindow(stream: Http2Stream, bytes: number): void;
  /** Ends the stream without trailers. */
  sendEnd(stream: Http2Stream): void;
  /** Reports that END_STREAM was sent. */
  finished(stream: Http2Stream): void;
  /** Sends RST_STREAM. */
  sendReset(stream: Http2Stream, code: number): void;
  /** Takes no more requests, and ends the connection after a moment, also if streams are open. */
  closeSoon(): void;
}

/** The flow-control windows of a new stream, in bytes. */
export interface StreamWindows {
  readonly send: number;
  readonly receive: number;
}

/** `write` returns false while more than this is queued, as in Node. */
const QUEUED_BYTES_MAX = 16 * 1024;

/**
 * A request and its response. It has the events "data", "end", "close", "drain" and "wantTrailers" of Node's
 * `ServerHttp2Stream`, with one difference: "data" is emitted at once, so add listeners in the "stream"
 * event.
 */
export class Http2Stream extends EventEmitter {
  headersSent = false;
  /** True after the response has ended or either side has reset the stream. */
  closed = false;
  /**
   * Bytes that may still be sent. A changed setting of the client can make it negative (RFC 9113, section
   * 6.9.2).
   */
  sendWindow: number;
  /** Bytes that the client may still send. */
  receiveWindow: number;
  /** Bytes read since the last WINDOW_UPDATE frame. */
  consumedBytes = 0;
  /** The bytes that are still to come, according to the request's `content-length`. */
  contentLeft: number | undefined = undefined;
  /**
   * While it is true, the client gets no WINDOW_UPDATE for this stream, although its bytes are read. Other
   * streams go on.
   */
  isWindowFrozen = false;
  /** True for HEAD: the response has no body. */
  isHead = false;
  readonly #queue: { readonly bytes: Uint8Array; readonly sent: WriteCallback | undefined }[] = [];
  /** Bytes already sent of the first entry in the queue. */
  #sentBytes = 0;
  #queuedBytes = 0;
  #needsDrain = false;
  #hasEmittedTrailers = false;
  #isEnding = false;
  readonly #received: Buffer[] = [];
  #isPaused = false;
  #clientHasEnded: boolean;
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
   * Sends the headers of the response. With `endStream` they are the whole response. No-op on a closed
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
   * Sends a part of the body, which is dropped in the response to a HEAD request.
   *
   * @param sent Called when the memory of `bytes` may be reused. If it gets an error, the socket may still
   *   read that memory.
   * @returns false if the caller should wait for "drain".
   */
  write(bytes: Uint8Array, sent?: WriteCallback): boolean {
    this.#push(bytes, sent);
    this.connection.pump(this);
    this.#needsDrain ||= this.#queuedBytes > QUEUED_BYTES_MAX;
    return !this.#needsDrain;
  }

  /**
   * Ends the response once everything is sent: "wantTrailers" listeners must call `sendTrailers`. Without a
   * listener it ends at once.
   */
  end(last?: Uint8Array): void {
    if (last !== undefined) this.#push(last, undefined);
    this.#isEnding = true;
    this.connection.pump(this);
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /**
   * Makes the stream emit empty data first when it resumes. A reader that has kept some messages can then
   * handle them, while later frames stay here and keep the client's window closed.
   */
  callAgainOnResume(): void {
    this.#received.unshift(Buffer.alloc(0));
  }

  pause(): this {
    this.#isPaused = true;
    return this;
  }

  resume(): this {
    this.#isPaused = false;
    this.#deliver();
    return this;
  }

  /** Clears {@link isWindowFrozen}, and lets the client send `bytes` more bytes at once. */
  growWindow(bytes: number): void {
    this.isWindowFrozen = false;
    if (!this.closed && !this.#clientHasEnded) this.connection.growWindow(this, bytes);
  }

  /**
   * Breaks off the request and its response. No-op on a closed stream.
   *
   * @param code One of RFC 9113, section 7.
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
    for (const { sent } of this.#queue.splice(0)) {
      // The socket may still hold the first part of the first entry.
      if (sent !== undefined) process.nextTick(sent, new Error("The stream was reset"));
    }
    this.#queuedBytes = 0;
    for (const { length } of this.#received.splice(0)) this.connection.consumed(this, length);
    process.nextTick(() => this.emit("close"));
  }

  /**
   * Passes queued data to `send` in parts of at most `allowed()` bytes.
   *
   * @returns false if data is left.
   */
  send(allowed: () => number, send: (part: Uint8Array, sent: WriteCallback | undefined) => void): boolean {
    for (let first = this.#queue[0]; first !== undefined; first = this.#queue[0]) {
      const remainingBytes = first.bytes.length - this.#sentBytes;
      const length = Math.min(remainingBytes, allowed());
      if (length <= 0 && remainingBytes > 0) return false;
      const part = first.bytes.subarray(this.#sentBytes, this.#sentBytes + length);
      this.#queuedBytes -= length;
      if (length < remainingBytes) {
        this.#sentBytes += length;
        send(part, undefined);
        continue;
      }
      this.#queue.shift();
      this.#sentBytes = 0;
      if (length > 0) send(part, first.sent);
      else if (first.sent !== undefined) process.nextTick(first.sent);
    }
    return true;
  }

  /** Called when the queue is empty. */
  drained(): void {
    if (this.#needsDrain) {
      this.#needsDrain = false;
      process.nextTick(() => this.emit("drain"));
    }
    if (!this.#isEnding || this.closed || this.#hasEmittedTrailers) return;
    this.#hasEmittedTrailers = true;
    if (this.emit("wantTrailers")) return;
    this.connection.sendEnd(this);
    this.#finish();
  }

  receive(payload: Buffer, isEnd: boolean): void {
    if (isEnd) {
      this.#clientHasEnded = true;
      this.#hasUndeliveredEnd = true;
    }
    if (payload.length > 0) this.#received.push(payload);
    // The empty data of `callAgainOnResume` must stay empty.
    if (this.#isPaused && this.#received.at(-2)?.length !== 0) compactLastChunk(this.#received);
    this.#deliver();
  }

  #push(bytes: Uint8Array, sent: WriteCallback | undefined): void {
    if (this.closed || this.isHead) {
      if (sent !== undefined) process.nextTick(sent);
      return;
    }
    this.#queue.push({ bytes, sent });
    this.#queuedBytes += bytes.length;
  }

  #finish(): void {
    this.connection.finished(this);
    this.abort();
  }

  #deliver(): void {
    while (!this.#isPaused && !this.closed && this.#received.length > 0) {
      const payload = this.#received.shift()!;
      this.emit("data", payload);
      this.connection.consumed(this, payload.length);
    }
    if (this.#isPaused || this.closed || !this.#hasUndeliveredEnd) return;
    this.#hasUndeliveredEnd = false;
    this.emit("end");
  }
}

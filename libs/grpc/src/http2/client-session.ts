import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http2";
import type { Duplex } from "node:stream";
import { ConnectionError } from "./errors";
import { FrameReader } from "./frame-reader";
import {
  ErrorCode,
  Flag,
  FRAME_BYTES,
  FRAME_HEAD_BYTES,
  FrameType,
  PREFACE,
  Setting,
  settingsPayload,
  STREAM_MAX,
  uint32s,
  WINDOW_BYTES,
  WINDOW_BYTES_MAX,
  writeFrameHead,
} from "./frames";
import { HeaderDecoder } from "./header-decoder";
import { encodeHeaders, NO_TABLE } from "./header-encoder";

export interface ResponseListener {
  /** Gets the headers, and later the trailers. */
  readonly headers: (headers: IncomingHttpHeaders) => void;
  readonly data: (chunk: Buffer) => void;
  /** Called once, after all data, and never within a call of the request. Has an error unless the response is whole. */
  readonly closed: (error: Error | undefined) => void;
}

export interface ClientRequest {
  /** @param bytes Must not be changed afterwards. */
  write(bytes: Uint8Array, isEnd?: boolean): void;
  /** Holds back data, and so stops the server after {@link RECEIVED_BYTES_MAX}. */
  pause(): void;
  resume(): void;
  cancel(reason: Error): void;
}

interface Stream {
  readonly headers: OutgoingHttpHeaders;
  readonly listener: ResponseListener;
  /** 0 while the server allows no further stream. */
  id: number;
  /** The bytes that the server is ready to take. */
  window: number;
  readonly unsent: { bytes: Uint8Array; readonly isEnd: boolean }[];
  hasSentEnd: boolean;
  isPaused: boolean;
  readonly unread: Buffer[];
  /** Received bytes that the server may not send again yet. */
  owedBytes: number;
  end: { readonly error: Error | undefined } | undefined;
  isReported: boolean;
}

/** The window of each stream. */
const RECEIVED_BYTES_MAX = 1024 * 1024;
const SETTING_BYTES = 6;
const EMPTY = Buffer.alloc(0);

/** The client's side of an HTTP/2 connection. Node's own would load TLS and all trusted certificates, a quarter of a command's time. */
export class ClientSession {
  readonly #decoder = new HeaderDecoder({ isChecked: false });
  readonly #waiting = new Set<Stream>();
  readonly #open = new Map<number, Stream>();
  #nextId = 1;
  #window = WINDOW_BYTES;
  #streamWindow = WINDOW_BYTES;
  #streamsMax = Infinity;
  #owedBytes = 0;
  /** Why no new request is sent. */
  #refusal: Error | undefined;

  /** @param greeted Called when the server has sent its settings. */
  constructor(
    private readonly socket: Duplex,
    private greeted: (() => void) | undefined,
  ) {
    const reader = new FrameReader(
      {
        data: (id, data, bytes, isEnd) => this.#data(this.#open.get(id), data, bytes, isEnd),
        headers: (id, block, isEnd) => this.#headers(this.#open.get(id), block, isEnd),
        reset: (id, code) =>
          this.#end(this.#open.get(id), new Error(`the server reset the stream with code ${code}`)),
        settings: (payload) => this.#settings(payload),
        ping: (payload, isAnswer) => isAnswer || this.#frame(FrameType.PING, Flag.ACK, 0, payload),
        windowUpdate: (id, bytes) => this.#widen(id, bytes),
        goaway: (lastId) => this.#goaway(lastId),
      },
      { expectsPreface: false },
    );
    socket.on("data", (chunk: Buffer) => {
      try {
        reader.read(chunk);
      } catch (error) {
        if (!(error instanceof ConnectionError)) throw error;
        socket.destroy(new Error(`it doesn't speak HTTP/2: ${error.message}`, { cause: error }));
      }
    });
    socket.on("error", (error) => this.#lost(error));
    socket.on("close", () => this.#lost(new Error("it was closed")));
    socket.write(PREFACE);
    const settings = { [Setting.ENABLE_PUSH]: 0, [Setting.INITIAL_WINDOW_SIZE]: RECEIVED_BYTES_MAX };
    this.#frame(FrameType.SETTINGS, 0, 0, settingsPayload(settings));
    // Only the windows of the streams limit the server, so a paused stream doesn't stop the others.
    this.#frame(FrameType.WINDOW_UPDATE, 0, 0, uint32s(WINDOW_BYTES_MAX - WINDOW_BYTES));
  }

  /** False if it takes no more requests. */
  get isOpen(): boolean {
    return this.#refusal === undefined && !this.socket.destroyed;
  }

  /** @param headers Those with a colon come first. */
  request(headers: OutgoingHttpHeaders, listener: ResponseListener): ClientRequest {
    const stream: Stream = {
      ...{ headers, listener, id: 0, window: 0, unsent: [], hasSentEnd: false },
      ...{ isPaused: false, unread: [], owedBytes: 0, end: undefined, isReported: false },
    };
    this.#waiting.add(stream);
    this.#startWaiting();
    return {
      write: (bytes, isEnd = false) => {
        if (stream.end !== undefined) return;
        stream.unsent.push({ bytes, isEnd });
        this.#send(stream);
      },
      pause: () => void (stream.isPaused = true),
      resume: () => {
        if (!stream.isPaused) return;
        stream.isPaused = false;
        process.nextTick(() => this.#deliver(stream));
      },
      cancel: (reason) => {
        if (stream.end === undefined && stream.id > 0) this.#reset(stream);
        stream.unread.length = 0;
        this.#end(stream, reason);
        process.nextTick(() => this.#deliver(stream));
      },
    };
  }

  destroy(): void {
    this.socket.destroy();
  }

  #startWaiting(): void {
    for (const stream of this.#waiting) {
      if (this.#nextId > STREAM_MAX) this.#refusal ??= new Error("it has used all its streams");
      if (this.#refusal !== undefined) {
        this.#finish(stream, this.#refusal);
        continue;
      }
      if (this.#open.size >= this.#streamsMax) return;
      this.#waiting.delete(stream);
      stream.id = this.#nextId;
      stream.window = this.#streamWindow;
      this.#nextId += 2;
      this.#open.set(stream.id, stream);
      const block = Buffer.concat([stream.id === 1 ? NO_TABLE : EMPTY, encodeHeaders(stream.headers)]);
      for (let at = 0; at < block.length; at += FRAME_BYTES) {
        const type = at === 0 ? FrameType.HEADERS : FrameType.CONTINUATION;
        const flags = at + FRAME_BYTES < block.length ? 0 : Flag.END_HEADERS;
        this.#frame(type, flags, stream.id, block.subarray(at, at + FRAME_BYTES));
      }
      this.#send(stream);
    }
  }

  #send(stream: Stream): void {
    if (stream.id === 0) return;
    for (let next = stream.unsent[0]; next !== undefined; next = stream.unsent[0]) {
      const length = Math.max(0, Math.min(next.bytes.length, FRAME_BYTES, stream.window, this.#window));
      const isWhole = length === next.bytes.length;
      if (length === 0 && !isWhole) return;
      stream.hasSentEnd = isWhole && next.isEnd;
      this.#frame(
        FrameType.DATA,
        stream.hasSentEnd ? Flag.END_STREAM : 0,
        stream.id,
        next.bytes.subarray(0, length),
      );
      stream.window -= length;
      this.#window -= length;
      if (isWhole) stream.unsent.shift();
      else next.bytes = next.bytes.subarray(length);
    }
  }

  #headers(stream: Stream | undefined, block: Buffer, isEnd: boolean): void {
    const headers = this.#decoder.decode(block);
    if (typeof headers === "string")
      throw new ConnectionError(ErrorCode.COMPRESSION_ERROR, `${headers} headers`);
    if (stream === undefined) return;
    stream.listener.headers(headers);
    if (isEnd) this.#answered(stream);
  }

  #data(stream: Stream | undefined, data: Buffer, bytes: number, isEnd: boolean): void {
    this.#owedBytes += bytes;
    if (this.#owedBytes >= RECEIVED_BYTES_MAX) {
      this.#frame(FrameType.WINDOW_UPDATE, 0, 0, uint32s(this.#owedBytes));
      this.#owedBytes = 0;
    }
    if (stream === undefined) return;
    stream.owedBytes += bytes;
    if (data.length > 0) stream.unread.push(data);
    if (isEnd) this.#answered(stream);
    else this.#deliver(stream);
  }

  #deliver(stream: Stream): void {
    while (!stream.isPaused && stream.unread.length > 0) stream.listener.data(stream.unread.shift()!);
    if (stream.unread.length > 0) return;
    if (stream.end !== undefined) {
      if (stream.isReported) return;
      stream.isReported = true;
      stream.listener.closed(stream.end.error);
    } else if (stream.owedBytes >= RECEIVED_BYTES_MAX / 2) {
      this.#frame(FrameType.WINDOW_UPDATE, 0, stream.id, uint32s(stream.owedBytes));
      stream.owedBytes = 0;
    }
  }

  #settings(payload: Buffer): void {
    for (let at = 0; at < payload.length; at += SETTING_BYTES) {
      const [id, value] = [payload.readUInt16BE(at), payload.readUInt32BE(at + 2)];
      if (id === Setting.MAX_CONCURRENT_STREAMS) this.#streamsMax = value;
      if (id !== Setting.INITIAL_WINDOW_SIZE) continue;
      for (const stream of this.#open.values()) stream.window += value - this.#streamWindow;
      this.#streamWindow = value;
    }
    this.#frame(FrameType.SETTINGS, Flag.ACK, 0, EMPTY);
    this.#widen(0, 0);
    this.#startWaiting();
    this.greeted?.();
    this.greeted = undefined;
  }

  #widen(id: number, bytes: number): void {
    const stream = this.#open.get(id);
    if (stream !== undefined) {
      stream.window += bytes;
      this.#send(stream);
    } else if (id === 0) {
      this.#window += bytes;
      for (const one of this.#open.values()) this.#send(one);
    }
  }

  /** The server still answers the streams up to `lastId`. */
  #goaway(lastId: number): void {
    const refusal = (this.#refusal ??= new Error("the server is closing it"));
    for (const stream of this.#open.values()) if (stream.id > lastId) this.#finish(stream, refusal);
    this.#afterEnd();
  }

  #lost(error: Error): void {
    this.#refusal ??= error;
    for (const stream of this.#open.values()) this.#finish(stream, error);
    this.#startWaiting();
  }

  #answered(stream: Stream): void {
    if (!stream.hasSentEnd) this.#reset(stream);
    this.#end(stream, undefined);
  }

  #reset({ id }: Stream): void {
    this.#frame(FrameType.RST_STREAM, 0, id, uint32s(ErrorCode.CANCEL));
  }

  #end(stream: Stream | undefined, error: Error | undefined): void {
    if (stream === undefined || stream.end !== undefined) return;
    this.#finish(stream, error);
    this.#afterEnd();
  }

  #finish(stream: Stream, error: Error | undefined): void {
    stream.end = { error };
    stream.unsent.length = 0;
    this.#waiting.delete(stream);
    this.#open.delete(stream.id);
    process.nextTick(() => this.#deliver(stream));
  }

  #afterEnd(): void {
    this.#startWaiting();
    if (this.#refusal !== undefined && this.#open.size === 0) this.socket.destroy();
  }

  /** The frames of one turn share a system call. */
  #frame(type: number, flags: number, id: number, payload: Uint8Array): void {
    const { socket } = this;
    if (!socket.writable) return;
    if (socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    const frame = Buffer.allocUnsafe(FRAME_HEAD_BYTES + payload.length);
    writeFrameHead(frame, 0, payload.length, type, flags, id);
    frame.set(payload, FRAME_HEAD_BYTES);
    socket.write(frame);
  }
}

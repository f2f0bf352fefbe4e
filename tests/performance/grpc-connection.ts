import { connect, type Socket } from "node:net";
import { connect as connectWithTls } from "node:tls";

import { Deque } from "@quorate/base";

import { clientFiles } from "../harness/certificate-directory";
import { GrpcResponse, type SpareMemory } from "./grpc-response";
import { frame as grpcFrame, Frames } from "./grpc-frames";
import { grpcRequestHeaders } from "./grpc-request-headers";
import { FrameFlag, frameOf, FrameReader, FrameType, Setting, uint32Payload } from "./http2-frames";

const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
/** The initial settings of both sides (RFC 9113, section 6.5.2). */
const INITIAL_WINDOW_BYTES = 65_535;
const FRAME_BYTES_MAX = 16_384;

/** The largest window, so that the server never waits for this client. */
const WINDOW_BYTES = 2 ** 31 - 1;
const RENEWAL_BYTES = 2 ** 30;
/** Calls leave this much of the server's window to the messages of streams, which never wait. */
const STREAMS_RESERVE_BYTES = 8192;

/** Shared by all connections, so that a new one doesn't pay for fresh memory. */
const spareMemory: SpareMemory = [];

interface Call {
  readonly headers: Buffer;
  /** The message with its gRPC prefix. */
  readonly request: Buffer;
  /** The stream identifier, or 0 before the call is sent. */
  stream: number;
  sentBytes: number;
  /** Bytes that the server accepts in addition to the initial window. */
  grantedBytes: number;
  readonly response: Pick<GrpcResponse<unknown>, "push" | "result">;
  readonly resolve: (value: never) => void;
  readonly reject: (error: Error) => void;
}

/**
 * A minimal gRPC client for one connection. A complete one needs some hundred microseconds for a call, as
 * much as the servers that it measures, and would take half of a small machine.
 *
 * Calls of one turn are written together. Headers and statuses aren't decoded: a call succeeds if it gets a
 * message.
 */
export class GrpcConnection {
  readonly #authority: string;
  readonly #socket: Socket;
  readonly #headers = new Map<string, Buffer>();
  readonly #calls = new Map<number, Call>();
  readonly #streams = new Map<number, Frames>();
  /** Calls that aren't sent completely. */
  readonly #unsent = new Deque<Call>();
  /** Those of them that are sent first. */
  readonly #urgent = new Deque<Call>();
  #output: Buffer[] = [];
  #nextStream = 1;
  /** Concurrent streams that the server allows. */
  #callsMax = Infinity;
  #frameBytesMax = FRAME_BYTES_MAX;
  #streamWindow = INITIAL_WINDOW_BYTES;
  #window = INITIAL_WINDOW_BYTES;
  /** Bytes received since the last WINDOW_UPDATE. */
  #receivedBytes = 0;
  #failure: Error | undefined;

  /**
   * @param address `host:port`.
   * @param login The token of a user who has logged in, and the directory with the certificates. Default: no
   *   user and no TLS.
   */
  constructor(
    address: string,
    private readonly login: {
      readonly token?: string | undefined;
      readonly certificates?: string | undefined;
    } = {},
  ) {
    this.#authority = address;
    const reader = new FrameReader((...frame) => this.#receive(...frame));
    const { hostname: host, port } = new URL(`http://${address}`);
    const callback = (count: number): boolean => {
      reader.read(count);
      return true;
    };
    const onread = { buffer: () => reader.room(), callback };
    const target = { host, port: Number(port), onread };
    this.#socket =
      login.certificates === undefined
        ? connect(target)
        : connectWithTls({ ...target, ...clientFiles(login.certificates), ALPNProtocols: ["h2"] });
    this.#socket.setNoDelay();
    this.#socket.on("error", (error) => this.#fail(error));
    this.#socket.on("close", () => this.#fail(new Error(`${address} closed the connection`)));
    const settings = Buffer.concat([Buffer.of(0, Setting.INITIAL_WINDOW_SIZE), uint32Payload(WINDOW_BYTES)]);
    this.#write(PREFACE);
    this.#write(frameOf(FrameType.SETTINGS, 0, 0, settings));
    this.#write(frameOf(FrameType.WINDOW_UPDATE, 0, 0, uint32Payload(WINDOW_BYTES - INITIAL_WINDOW_BYTES)));
  }

  /**
   * Makes a unary call, without a deadline. It rejects if the server sends no message or the connection is
   * lost.
   *
   * @param path Such as `/etcdserverpb.KV/Range`.
   * @param read Decodes the response, whose bytes are borrowed.
   * @param isUrgent Whether it passes the unsent calls, as in a client whose streams take turns.
   */
  call<T>(path: string, message: Uint8Array, read: (response: Buffer) => T, isUrgent = false): Promise<T> {
    return this.#start(path, message, new GrpcResponse(read, spareMemory), isUrgent);
  }

  /**
   * Makes a call with a stream of responses, and resolves when the server has ended it, also with an error
   * status.
   *
   * @param onMessage Called with each response, which is borrowed.
   */
  callForStream(path: string, message: Uint8Array, onMessage: (message: Buffer) => void): Promise<void> {
    const frames = new Frames(onMessage);
    return this.#start(
      path,
      message,
      { push: (payload) => frames.push(payload), result: { value: undefined } },
      false,
    );
  }

  /**
   * Opens a bidirectional stream, which ends with the connection.
   *
   * @param onMessage Called with each message of the server, which is borrowed.
   * @returns A function that sends a message. All messages together must fit into HTTP/2's initial window of
   *   64 KiB.
   */
  stream(path: string, onMessage: (message: Buffer) => void): (message: Uint8Array) => void {
    const stream = this.#nextStream;
    this.#nextStream += 2;
    this.#streams.set(stream, new Frames(onMessage));
    const headers = grpcRequestHeaders(path, this.#authority, this.login.token);
    this.#write(frameOf(FrameType.HEADERS, FrameFlag.END_HEADERS, stream, headers));
    return (message) => {
      const framed = grpcFrame(message);
      this.#window -= framed.length;
      this.#write(frameOf(FrameType.DATA, 0, stream, framed));
    };
  }

  /** Closes the connection. Pending calls fail. */
  close(): void {
    this.#socket.destroy();
  }

  #start<T>(path: string, message: Uint8Array, response: Call["response"], isUrgent: boolean): Promise<T> {
    let headers = this.#headers.get(path);
    if (headers === undefined)
      this.#headers.set(path, (headers = grpcRequestHeaders(path, this.#authority, this.login.token)));
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) return reject(this.#failure);
      const request = grpcFrame(message);
      (isUrgent ? this.#urgent : this.#unsent).push({
        headers,
        request,
        stream: 0,
        sentBytes: 0,
        grantedBytes: 0,
        response,
        resolve,
        reject,
      });
      this.#send();
    });
  }

  #send(): void {
    this.#sendFrom(this.#urgent);
    this.#sendFrom(this.#unsent);
  }

  /** Sends calls in order. A blocked call delays later ones, because they share the connection's window. */
  #sendFrom(unsent: Deque<Call>): void {
    for (let call = unsent.peek(); call !== undefined; call = unsent.peek()) {
      if (call.stream === 0) {
        if (this.#calls.size >= this.#callsMax) return;
        call.stream = this.#nextStream;
        this.#nextStream += 2;
        this.#calls.set(call.stream, call);
        this.#write(frameOf(FrameType.HEADERS, FrameFlag.END_HEADERS, call.stream, call.headers));
      }
      if (!this.#sendRequest(call)) return;
      unsent.shift();
    }
  }

  /** @returns Whether the call needs no more sending. */
  #sendRequest(call: Call): boolean {
    const { request, stream } = call;
    while (call.sentBytes < request.length && this.#calls.has(stream)) {
      const streamWindow = this.#streamWindow + call.grantedBytes - call.sentBytes;
      const bytes = Math.min(
        this.#frameBytesMax,
        this.#window - STREAMS_RESERVE_BYTES,
        streamWindow,
        request.length - call.sentBytes,
      );
      if (bytes <= 0) return false;
      const part = request.subarray(call.sentBytes, (call.sentBytes += bytes));
      this.#window -= bytes;
      const flags = call.sentBytes === request.length ? FrameFlag.END_STREAM : 0;
      this.#write(frameOf(FrameType.DATA, flags, stream, part));
    }
    return true;
  }

  #write(bytes: Buffer): void {
    // After the promises of this turn, because they may start more calls.
    if (this.#output.push(bytes) === 1) process.nextTick(() => this.#flush());
  }

  #flush(): void {
    const output = this.#output;
    this.#output = [];
    this.#socket.write(Buffer.concat(output));
  }

  #receive(type: number, flags: number, stream: number, payload: Buffer): void {
    switch (type) {
      case FrameType.DATA:
        this.#streams.get(stream)?.push(payload);
        this.#calls.get(stream)?.response.push(payload);
        this.#renewWindow(payload.length);
        break;
      case FrameType.RST_STREAM:
        return this.#end(stream, false);
      case FrameType.SETTINGS:
        if ((flags & FrameFlag.ACK) === 0) this.#adopt(payload);
        return;
      case FrameType.PING:
        if ((flags & FrameFlag.ACK) === 0) this.#write(frameOf(type, FrameFlag.ACK, 0, payload));
        return;
      case FrameType.GOAWAY:
        this.#fail(new Error(`${this.#authority} takes no more calls`));
        return this.close();
      case FrameType.WINDOW_UPDATE:
        return this.#grant(stream, payload.readUInt32BE(0));
    }
    if ((type === FrameType.DATA || type === FrameType.HEADERS) && (flags & FrameFlag.END_STREAM) !== 0)
      this.#end(stream, true);
  }

  /** @param isWhole Whether the server has ended the stream. */
  #end(stream: number, isWhole: boolean): void {
    const call = this.#calls.get(stream);
    if (call === undefined) return;
    this.#calls.delete(stream);
    const { result } = call.response;
    if (isWhole && result !== undefined) call.resolve(result.value as never);
    else call.reject(new Error(`${this.#authority} gave no answer`));
    this.#send();
  }

  #adopt(settings: Buffer): void {
    for (let at = 0; at < settings.length; at += 6) {
      const value = settings.readUInt32BE(at + 2);
      switch (settings.readUInt16BE(at)) {
        case Setting.MAX_CONCURRENT_STREAMS:
          this.#callsMax = value;
          break;
        case Setting.INITIAL_WINDOW_SIZE:
          this.#streamWindow = value;
          break;
        case Setting.MAX_FRAME_SIZE:
          this.#frameBytesMax = value;
      }
    }
    this.#write(frameOf(FrameType.SETTINGS, FrameFlag.ACK, 0, Buffer.alloc(0)));
    this.#send();
  }

  #grant(stream: number, bytes: number): void {
    const call = this.#calls.get(stream);
    if (stream === 0) this.#window += bytes;
    else if (call !== undefined) call.grantedBytes += bytes;
    this.#send();
  }

  #renewWindow(bytes: number): void {
    this.#receivedBytes += bytes;
    if (this.#receivedBytes < RENEWAL_BYTES) return;
    this.#write(frameOf(FrameType.WINDOW_UPDATE, 0, 0, uint32Payload(this.#receivedBytes)));
    this.#receivedBytes = 0;
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const { reject } of [...this.#calls.values(), ...this.#urgent.drain(), ...this.#unsent.drain()])
      reject(this.#failure);
    this.#calls.clear();
  }
}

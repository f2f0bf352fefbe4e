import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http2";
import type { ConnectionHandler, HttpRequest, HttpResponse } from "@quorate/http-server";
import { ErrorCode, type Http2Stream } from "@quorate/grpc";
import type { NonGrpcHandler } from "../grpc/server";

/** Adapts an HTTP handler so that it can serve requests on HTTP/2 streams. */
export function serveOverHttp2(handler: ConnectionHandler): NonGrpcHandler {
  return (stream, headers, isEncrypted, address) =>
    handler(new Http2Request(stream, headers, address), new Http2Response(stream), isEncrypted);
}

class Http2Request implements HttpRequest {
  readonly method: string;
  readonly url: string;

  constructor(
    private readonly stream: Http2Stream,
    readonly headers: IncomingHttpHeaders,
    readonly clientAddress: string,
  ) {
    this.method = String(headers[":method"]);
    this.url = String(headers[":path"]);
  }

  get complete(): boolean {
    return this.stream.clientHasEnded;
  }

  on(event: "data" | "end" | "close", listener: (chunk: Buffer) => void): this {
    this.stream.on(event, listener);
    return this;
  }

  pause(): this {
    this.stream.pause();
    return this;
  }

  resume(): this {
    this.stream.resume();
    return this;
  }

  destroy(): void {
    this.stream.reset(ErrorCode.INTERNAL_ERROR);
  }
}

class Http2Response implements HttpResponse {
  writableEnded = false;

  constructor(private readonly stream: Http2Stream) {}

  get headersSent(): boolean {
    return this.stream.headersSent;
  }

  get destroyed(): boolean {
    return this.stream.closed;
  }

  writeHead(status: number, headers: OutgoingHttpHeaders): void {
    this.stream.respond({ ":status": status, Date: new Date().toUTCString(), ...headers });
  }

  write(chunk: Uint8Array | string): boolean {
    return this.stream.write(typeof chunk === "string" ? Buffer.from(chunk) : chunk);
  }

  end(lastChunk?: Uint8Array): void {
    this.writableEnded = true;
    this.stream.end(lastChunk);
  }

  on(event: "close" | "drain", listener: () => void): this {
    this.stream.on(event, listener);
    return this;
  }

  once(event: "close" | "drain", listener: () => void): this {
    this.stream.once(event, listener);
    return this;
  }

  destroy(): void {
    this.stream.reset(ErrorCode.INTERNAL_ERROR);
  }
}

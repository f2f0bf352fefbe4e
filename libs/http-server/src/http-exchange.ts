import type { EventEmitter } from "node:events";
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { utf8 } from "@quorate/base";

/**
 * A request as handlers see it, over HTTP/1 or HTTP/2. Node's `IncomingMessage` satisfies this interface, so
 * HTTP/1 needs no wrapper. Listeners must be added before the handler returns.
 */
export interface HttpRequest {
  readonly method?: string | undefined;
  /** The path with the query. Some clients send an absolute URL, which `requestPath` handles. */
  readonly url?: string | undefined;
  readonly headers: IncomingHttpHeaders;
  /** True once the whole body has arrived. */
  readonly complete: boolean;
  on(event: "data", listener: (chunk: Buffer) => void): this;
  on(event: "end" | "close", listener: () => void): this;
  pause(): this;
  resume(): this;
  /** Aborts the request: the rest of the body is not read, and no response is sent. */
  destroy(): unknown;
  /**
   * The socket of an HTTP/1 request. The socket emits "end" when the client half-closes the connection. The
   * client may then still read the response.
   */
  readonly socket?: Pick<EventEmitter, "once" | "off"> &
    Partial<Pick<Socket, "remoteAddress" | "remotePort">>;
  /** IP address and port of an HTTP/2 client, which has no `socket`. */
  readonly clientAddress?: string;
}

/** The response to an {@link HttpRequest}. Node's `ServerResponse` satisfies this interface. */
export interface HttpResponse {
  readonly headersSent: boolean;
  /** True once `end` was called. */
  readonly writableEnded: boolean;
  readonly destroyed: boolean;
  writeHead(status: number, headers: OutgoingHttpHeaders): unknown;
  /** @returns false if the caller should wait for "drain". */
  write(chunk: Uint8Array | string): boolean;
  end(lastChunk?: Uint8Array): unknown;
  /** The "close" event means that the response was sent, or that the client has disconnected. */
  on(event: "close" | "drain", listener: () => void): this;
  once(event: "close" | "drain", listener: () => void): this;
  /** Aborts a response that can't be completed, so that the client notices. */
  destroy(): unknown;
}

/**
 * Handles the HTTP requests for one path, including invalid requests. The response may be sent
 * asynchronously.
 */
export type HttpHandler = (request: HttpRequest, response: HttpResponse) => void;

export function sendResponse(
  response: HttpResponse,
  status: number,
  contentType: string,
  body: Uint8Array,
  headers: OutgoingHttpHeaders = {},
): void {
  const contentHeaders = { "Content-Type": contentType, "Content-Length": body.length };
  response.writeHead(status, { ...contentHeaders, ...headers });
  response.end(body);
}

export function sendJson(
  response: HttpResponse,
  status: number,
  json: Uint8Array,
  headers?: OutgoingHttpHeaders,
): void {
  sendResponse(response, status, "application/json", json, headers);
}

export function sendPlainText(
  response: HttpResponse,
  status: number,
  text: string,
  headers?: OutgoingHttpHeaders,
): void {
  sendResponse(response, status, "text/plain; charset=utf-8", utf8(text), headers);
}

export function queryOf({ url }: HttpRequest): URLSearchParams {
  return new URLSearchParams((url ?? "").split("?")[1]);
}

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";

export interface Http1Options {
  /** The timeout for receiving the headers of a request, in milliseconds. */
  readonly headersMs: number;
  /** The timeout for receiving the whole request, in milliseconds. 0 means no limit. */
  readonly requestMs: number;
  /** How long an idle connection stays open, in milliseconds. */
  readonly keepAliveMs: number;
}

/**
 * The maximum size of a request's headers, the same as over HTTP/2. Node's default of 16 KiB is too small for
 * some auth tokens.
 */
const HEADER_BYTES_MAX = 64 * 1024;
/** The longest interval between two checks for requests that have timed out. */
const TIMEOUT_CHECK_INTERVAL_MS = 1000;

/**
 * Creates an HTTP/1 server that also responds to clients that have half-closed the connection after their
 * request.
 */
export function createHttp1Server(
  options: Http1Options,
  handler: (request: IncomingMessage, response: ServerResponse) => void,
): Server {
  const { headersMs, requestMs, keepAliveMs } = options;
  const server = createServer(
    {
      maxHeaderSize: HEADER_BYTES_MAX,
      headersTimeout: headersMs,
      requestTimeout: requestMs,
      keepAliveTimeout: keepAliveMs,
      connectionsCheckingInterval: Math.min(TIMEOUT_CHECK_INTERVAL_MS, headersMs),
    },
    handler,
  );
  // Node has the option `httpAllowHalfOpen`, but its type definitions lack it. Without the option, Node drops
  // the requests of a client that half-closes the connection.
  return Object.assign(server, { httpAllowHalfOpen: true });
}

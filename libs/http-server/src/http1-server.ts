import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";

export interface Http1Options {
  /** How long the headers of a request may take, in milliseconds. */
  readonly headersMs: number;
  /** The same for the whole request. 0: no limit. */
  readonly requestMs: number;
  /** How long a connection without a request is kept, in milliseconds. */
  readonly keepAliveMs: number;
}

/** The largest headers of a request, as over HTTP/2. Node's default of 16 KiB is too small for some tokens. */
const HEADER_BYTES_MAX = 64 * 1024;
/** The longest interval between two checks for late requests. */
const LATE_CHECK_MS = 1000;

/** Makes a server for HTTP/1 that answers also clients which have closed their side of the connection after the request. */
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
      connectionsCheckingInterval: Math.min(LATE_CHECK_MS, headersMs),
    },
    handler,
  );
  // Node has this switch, but its types don't. Without it, Node drops the requests of such a client.
  return Object.assign(server, { httpAllowHalfOpen: true });
}

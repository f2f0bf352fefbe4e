/** The HTTP/2 limits that a client can reach. The connection reports these names in its "limit" event. */
export type Http2Limit = "streams" | "control-frames" | "unread-answers" | "header-bytes" | "header-time";

/** A client broke the protocol, so its connection is closed (RFC 9113, section 5.4.1). */
export class ConnectionError extends Error {
  override readonly name = "ConnectionError";

  constructor(
    /** The HTTP/2 error code for the GOAWAY frame: a value of `ErrorCode`. */
    readonly code: number,
    message: string,
    /** The limit that the client has exceeded, or `undefined` if the error is about invalid frames. */
    readonly limit?: Http2Limit,
  ) {
    super(message);
  }
}

/** The limits that a client can reach, as the application counts them. */
export type Http2Limit = "streams" | "control-frames" | "unread-answers" | "header-bytes" | "header-time";

/** A client broke the protocol, so its connection is closed (RFC 9113, section 5.4.1). */
export class ConnectionError extends Error {
  override readonly name = "ConnectionError";

  constructor(
    /** One of `ErrorCode`. */
    readonly code: number,
    message: string,
    /** The limit that the client has reached; `undefined`: the frames are invalid. */
    readonly limit?: Http2Limit,
  ) {
    super(message);
  }
}

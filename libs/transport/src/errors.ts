/** There is no connection to the broker at the moment. A later attempt may succeed. */
export class NotConnectedError extends Error {
  override readonly name = "NotConnectedError";
  readonly code = "not-connected";

  constructor(action: string, options?: { readonly cause?: unknown }) {
    super(`Cannot ${action}: not connected to the broker`, options);
  }
}

/** The transport was closed for good. */
export class TransportClosedError extends Error {
  override readonly name = "TransportClosedError";
  readonly code = "transport-closed";

  constructor(action: string, options?: { readonly cause?: unknown }) {
    super(`Cannot ${action}: the transport is closed`, options);
  }
}

/** The request exceeds the maximum message size. Nothing was sent. */
export class MessageTooLargeError extends Error {
  override readonly name = "MessageTooLargeError";
  readonly code = "message-too-large";

  constructor(
    readonly bytes: number,
    readonly bytesMax: number,
  ) {
    super(`Cannot send a request of ${bytes} bytes: at most ${bytesMax} are possible. Divide it`);
  }
}

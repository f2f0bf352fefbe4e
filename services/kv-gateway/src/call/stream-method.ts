import type { SharedMessages } from "@quorate/grpc";
import type { CallContext } from "./api-method";
import type { RequestFailure } from "./request-failure";

/**
 * Starts one stream of the API, such as a watch, over gRPC or HTTP. Its messages are encoded protobuf in both
 * cases.
 *
 * @param sink Takes the responses. The method may use and end it before this returns.
 * @returns The receiver of the caller's requests.
 */
export type StreamMethod = (context: CallContext, sink: StreamSink) => StreamCall;

/** The sending side of a stream, through which a streaming method writes responses to its caller. */
export interface StreamSink {
  /**
   * Sends one encoded response. The bytes are read before this returns. Has no effect after the end of the
   * stream.
   *
   * @param followingBytes Allowed only if the context has `takesParts`. If set, `response` is one part of a
   *   response, and this many bytes follow in later calls. If a part lies in a pooled buffer, that whole
   *   buffer is released once the part is sent. The bytes of a part must never change.
   * @returns False if the caller reads too slowly. This response is still delivered, but the method should
   *   wait for {@link StreamCall.drained} before it sends more.
   */
  send(response: Uint8Array, followingBytes?: number): boolean;
  /**
   * Sends responses that share one encoded body. It stops when none remains, or when the caller reads too
   * slowly (see `send`).
   */
  sendShared(shared: SharedMessages): boolean;
  /**
   * Stops reading the caller's requests until {@link resume}, which applies backpressure. Requests that were
   * already read are still delivered.
   */
  pause(): void;
  resume(): void;
  /** Ends the stream, with success or a failure. Idempotent. */
  end(failure?: RequestFailure): void;
}

/**
 * The receiving side of a stream, which a streaming method implements to get the caller's requests. None of
 * its methods is called after {@link StreamSink.end} or {@link StreamCall.cancel}.
 */
export interface StreamCall {
  /** Takes one encoded request. The method may keep the bytes. */
  receive(request: Uint8Array): void;
  /**
   * The caller sends no more requests, but still reads. The method decides what follows: a keep-alive stream
   * ends, a watch goes on.
   */
  endOfRequests(): void;
  /** The caller has read everything after `send` returned false, so more can be sent. */
  drained(): void;
  /**
   * Called when the stream has ended from outside the method: the caller has disconnected or sent a malformed
   * request, or the server stops.
   */
  cancel(): void;
}

/**
 * A `StreamCall` that ignores everything. A method returns it if the stream has already ended while it was
 * being opened.
 */
export const ENDED_STREAM_CALL: StreamCall = {
  receive: () => undefined,
  endOfRequests: () => undefined,
  drained: () => undefined,
  cancel: () => undefined,
};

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

/** The caller's end of a stream. */
export interface StreamSink {
  /**
   * Sends one encoded response. The bytes are read before this returns. Has no effect after the end of the
   * stream.
   *
   * @param followingBytes Only if the context has `takesParts`: these bytes are a part of a response, and the
   *   next calls bring so many more. If a part lies in a pooled buffer, that whole buffer is released once
   *   the part is sent. The bytes of a part must never change.
   * @returns False if the caller reads too slowly. This response is still delivered, but the method should
   *   wait for {@link StreamCall.drained} before it sends more.
   */
  send(response: Uint8Array, followingBytes?: number): boolean;
  /** Sends the shared responses until none remains, or until `send` would return false. */
  sendShared(shared: SharedMessages): boolean;
  /**
   * Stops reading requests until {@link resume}, which slows the caller down. Requests that were already read
   * still come.
   */
  pause(): void;
  resume(): void;
  /** Ends the stream, with success or a failure. Idempotent. */
  end(failure?: RequestFailure): void;
}

/**
 * The method's end of a stream. Nothing is called after {@link StreamSink.end} or {@link StreamCall.cancel}.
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
   * The stream ended, but not by the method: the caller disconnected or sent a malformed request, or the
   * server stops.
   */
  cancel(): void;
}

/** The call of a stream that ended while it was opened. */
export const ENDED_STREAM_CALL: StreamCall = {
  receive: () => undefined,
  endOfRequests: () => undefined,
  drained: () => undefined,
  cancel: () => undefined,
};

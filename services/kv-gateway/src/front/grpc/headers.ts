import { constants, type IncomingHttpHeaders, type OutgoingHttpHeaders } from "node:http2";
import { tokenOf } from "@quorate/tokens";
import type { CallContext } from "../../call/api-method";
import { invalidTimeoutText, timeoutMsOf } from "../../call/grpc-timeout";
import { ACCEPTED_ENCODINGS } from "../../call/grpc-messages";
import { GrpcCode, type ClientStatus } from "../../call/status";

const { HTTP2_HEADER_STATUS, HTTP2_HEADER_CONTENT_TYPE } = constants;

/** The largest message that a gRPC client can be configured to accept. A client with a lower limit refuses the answer itself. */
export const SEND_BYTES_MAX = 2 ** 31 - 1;

/** The headers of every answer. All answers share this object, so don't change it. */
export const RESPONSE_HEADERS: OutgoingHttpHeaders = {
  [HTTP2_HEADER_STATUS]: 200,
  [HTTP2_HEADER_CONTENT_TYPE]: "application/grpc",
  "grpc-accept-encoding": ACCEPTED_ENCODINGS,
};

const OK_TRAILERS: OutgoingHttpHeaders = { "grpc-status": "0" };

/** Returns the trailers of an answer. Most answers share one object, so don't change it. */
export function trailersOf({ code, message, retryMs }: ClientStatus): OutgoingHttpHeaders {
  if (message !== "") {
    const trailers = { "grpc-status": `${code}`, "grpc-message": encodeStatusMessage(message) };
    // gRPC's name for it, which its clients obey when they repeat calls.
    return retryMs === undefined ? trailers : { ...trailers, "grpc-retry-pushback-ms": `${retryMs}` };
  }
  return code === GrpcCode.OK ? OK_TRAILERS : { "grpc-status": `${code}` };
}

/**
 * Percent-encodes a text as gRPC demands: printable ASCII except "%" stays, and other characters become their UTF-8 bytes. So do spaces at
 * both ends, which HTTP/2 forbids (RFC 9113, section 8.2.1).
 */
export function encodeStatusMessage(text: string): string {
  return text
    .toWellFormed()
    .replace(/[^ -$&-~]+|^ +| +$/gu, (part) =>
      Array.from(Buffer.from(part), (byte) => `%${byte.toString(16).toUpperCase().padStart(2, "0")}`).join(
        "",
      ),
    );
}

/** Reads the deadline, the token and the other options of a call. @returns An error text if a header is malformed. */
export function contextOf(headers: IncomingHttpHeaders): CallContext | string {
  const timeout = single(headers["grpc-timeout"]);
  const timeoutMs = timeoutMsOf(timeout);
  if (timeoutMs === undefined) return invalidTimeoutText(timeout);
  const requireLeader = headers["hasleader"] === "true";
  const traceparent = single(headers["traceparent"]);
  const answerBytesMax = SEND_BYTES_MAX;
  // Some clients send it twice, and Node joins the two. etcd takes the first one.
  const token = tokenOf(single(headers["token"])?.split(",")[0] ?? headers.authorization);
  if (traceparent === undefined && token === undefined) return { timeoutMs, requireLeader, answerBytesMax };
  return {
    timeoutMs,
    requireLeader,
    answerBytesMax,
    ...(traceparent === undefined ? {} : { traceparent }),
    ...(token === undefined ? {} : { token }),
  };
}

function single(header: string | string[] | undefined): string | undefined {
  return Array.isArray(header) ? header[0] : header;
}

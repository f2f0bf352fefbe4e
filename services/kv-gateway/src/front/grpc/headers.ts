import type { IncomingHttpHeaders } from "node:http2";
import { tokenOf } from "@quorate/tokens";
import { invalidTimeoutText, timeoutMsOf } from "@quorate/grpc";
import type { CallContext } from "../../call/api-method";

/** The largest message that a gRPC client can be configured to accept. A client with a lower limit refuses the answer itself. */
export const SEND_BYTES_MAX = 2 ** 31 - 1;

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

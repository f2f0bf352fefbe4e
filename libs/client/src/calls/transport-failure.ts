import { EMPTY_BYTES, messageOf } from "@quorate/base";
import {
  type Headers,
  type InstanceRequestOptions,
  type RequestResult,
  type Transport,
  serviceErrorHeaders,
  serviceErrorOf,
} from "@quorate/transport";
import { errorCodeOf, statusOfCode, type QuorateErrorCode } from "../errors";
import type { AttemptResult } from "./pending-call";

/** Sends a request of calls to a gateway. Every failure goes to `settle`, also that of a request which is too large to be sent. */
export function attempt(
  transport: Pick<Transport, "request">,
  { subject, payload, timeoutMs, headers, isWrite = false }: AttemptRequest,
  settle: (result: AttemptResult) => void,
): void {
  try {
    const options: InstanceRequestOptions = { timeoutMs, headers: withDeadline(headers, timeoutMs), isWrite };
    transport.request(subject, payload, options, (result) => settle(attemptResultOf(result, subject)));
  } catch (error) {
    settle(failed("INVALID_ARGUMENT", messageOf(error), false));
  }
}

/** The header has eight digits at most. */
const HEADER_MS_MAX = 99_999_999;

/** Tells the gateway when nobody waits for the answer any more. */
function withDeadline(headers: Headers, timeoutMs: number): Headers {
  return timeoutMs > HEADER_MS_MAX ? headers : { ...headers, "Grpc-Timeout": `${Math.ceil(timeoutMs)}m` };
}

/** Returns the result that a gateway would give for a request which it refuses. */
export function refusal(code: QuorateErrorCode, message: string): RequestResult {
  const headers = serviceErrorHeaders({ code: statusOfCode(code), message, unknownOutcome: false });
  return { kind: "answer", payload: EMPTY_BYTES, headers };
}

export interface AttemptRequest {
  readonly subject: string;
  readonly payload: Uint8Array;
  readonly timeoutMs: number;
  /** Those of the session. */
  readonly headers: Headers;
  readonly isWrite?: boolean;
}

/** Converts the result of a transport request, including errors in the headers of an answer. */
export function attemptResultOf(result: RequestResult, subject?: string): AttemptResult {
  switch (result.kind) {
    case "answer": {
      const error = serviceErrorOf(result.headers);
      if (error === undefined) return { kind: "ok", payload: result.payload };
      return failed(errorCodeOf(error.code), error.message, error.unknownOutcome, error.name);
    }
    case "no-responders": {
      const question =
        subject === undefined ? "" : `: is "${subject.split(".")[1]}" its name, and does it run?`;
      return failed("UNAVAILABLE", `no gateway of this cluster answers on the broker${question}`, false);
    }
    case "not-sent":
      return {
        kind: "failed",
        code: "UNAVAILABLE",
        message: result.reason ?? "not connected to the broker",
        unknownOutcome: false,
        isUnsent: true,
        isHeld: result.isHeld,
      };
    case "no-answer":
      switch (result.why) {
        case "timeout":
          return failed("DEADLINE_EXCEEDED", "context deadline exceeded", true);
        case "disconnected":
          return failed("UNAVAILABLE", "the connection to the broker broke before the answer came", true);
        case "abandoned":
          return failed("UNAVAILABLE", "the gateway stopped serving before the answer came", true);
        case "closed":
          return failed("CANCELLED", "the client was closed", true);
      }
  }
}

export function failed(
  code: QuorateErrorCode,
  message: string,
  unknownOutcome: boolean,
  name?: string,
): AttemptResult {
  return { kind: "failed", code, message, unknownOutcome, name };
}

import { EMPTY_BYTES, messageOf, decodeUtf8 } from "@quorate/base";
import { WRITE_SEQUENCE_HEADER } from "@quorate/protocol";
import {
  type Headers,
  type InstanceRequestOptions,
  type RequestResult,
  type Transport,
  serviceErrorHeaders,
  serviceErrorOf,
} from "@quorate/transport";
import { errorCodeOf, statusOfCode, type QuorateErrorCode } from "../errors";
import type { FailureReport } from "./access-error";
import type { AttemptResult } from "./pending-call";
import type { SequenceHeader } from "./write-sequencer";

/**
 * Sends one request to a gateway. This function never throws: every failure is passed to `settle`, even if
 * the request is too large to be sent.
 */
export function sendAttempt(
  transport: Pick<Transport, "request">,
  { subject, payload, timeoutMs, headers, isWrite = false, sequenceHeader }: AttemptRequest,
  settle: (result: AttemptResult) => void,
): void {
  try {
    const options: InstanceRequestOptions = {
      timeoutMs,
      headers: attemptHeaders(headers, timeoutMs, sequenceHeader),
      isWrite,
    };
    transport.request(subject, payload, options, (result) => settle(toAttemptResult(result, subject)));
  } catch (error) {
    settle(failedAttempt("INVALID_ARGUMENT", messageOf(error), false));
  }
}

/** The largest timeout that the `Grpc-Timeout` header can carry: it has at most eight digits. */
const GRPC_TIMEOUT_MS_MAX = 99_999_999;

function attemptHeaders(
  sessionHeaders: Headers,
  timeoutMs: number,
  sequenceHeader: SequenceHeader | undefined,
): Headers {
  const headers: Record<string, string> = { ...sessionHeaders };
  // Tells the gateway when the client stops waiting for the response.
  if (timeoutMs <= GRPC_TIMEOUT_MS_MAX) headers["Grpc-Timeout"] = `${Math.ceil(timeoutMs)}m`;
  if (sequenceHeader !== undefined) headers[WRITE_SEQUENCE_HEADER] = sequenceHeader.text;
  return headers;
}

/** Builds an error response in the same form as a gateway's refusal of a request. */
export function errorResult(code: QuorateErrorCode, message: string): RequestResult {
  const headers = serviceErrorHeaders({ code: statusOfCode(code), message, unknownOutcome: false });
  return { kind: "answer", payload: EMPTY_BYTES, headers };
}

/** Sends requests to the cluster's services. */
export interface Requests extends Pick<Transport, "request"> {
  /**
   * The number of this connection's subscriptions that the broker has refused because `max_subscriptions` was
   * reached.
   */
  readonly refusedSubscriptions?: number;
  /** Why this connection would lose watch events, or `undefined` if watches work. */
  readonly whyWatchesFail?: string | undefined;
}

export interface AttemptRequest {
  readonly subject: string;
  readonly payload: Uint8Array;
  readonly timeoutMs: number;
  /** The headers of the login session. */
  readonly headers: Headers;
  readonly isWrite?: boolean;
  /**
   * The sequence number of a message of writes, which lets the leader reject a write that arrives too late.
   */
  readonly sequenceHeader?: SequenceHeader | undefined;
}

/** The broker's error text when `max_subscriptions` is reached. */
export const SUBSCRIPTION_LIMIT_TEXT = "maximum subscriptions exceeded";
export const SUBSCRIPTION_REFUSED = `the broker has refused a subscription: ${SUBSCRIPTION_LIMIT_TEXT}. Raise max_subscriptions of the broker, the account or the user`;

/** Matches a JetStream publish acknowledgement or error, and captures the name of the stream. */
const JETSTREAM_ACK = /^\{(?:"error":\{.*\},)?"stream": ?"([^"]+)",(?:"domain":"[^"]*",)? ?"seq": ?\d/;
const JETSTREAM_ACK_BYTES_MAX = 1024;
/** The first byte of a JSON object. No protobuf message starts with it. */
const OPENING_BRACE = 0x7b;

/**
 * Returns the name of the JetStream stream that answered a request in place of the cluster, if any. That
 * happens if a stream's subjects cover the cluster's subjects or inboxes.
 */
export function findInterceptingStream(result: RequestResult): string | undefined {
  if (result.kind !== "answer" || result.payload[0] !== OPENING_BRACE) return undefined;
  return JETSTREAM_ACK.exec(decodeUtf8(result.payload.subarray(0, JETSTREAM_ACK_BYTES_MAX)))?.[1];
}

/** Converts the result of a transport request, including errors in the headers of a response. */
export function toAttemptResult(result: RequestResult, subject?: string): AttemptResult {
  const attemptResult = convertResult(result, subject);
  if (attemptResult.kind === "ok" || !("brokerError" in result)) return attemptResult;
  if (attemptResult.message.includes(result.brokerError)) return attemptResult;
  return {
    ...attemptResult,
    message: `${attemptResult.message} (the broker's last error: ${result.brokerError})`,
  };
}

function convertResult(result: RequestResult, subject: string | undefined): AttemptResult {
  switch (result.kind) {
    case "answer": {
      const interceptingStream = findInterceptingStream(result);
      if (interceptingStream !== undefined) {
        const message =
          `Cannot read the answer: the JetStream stream "${interceptingStream}" has answered first, because it covers the cluster's subjects or inboxes. ` +
          "Take those out of the stream's subjects";
        // The outcome is unknown, because the cluster has received the request too.
        return failedAttempt("INTERNAL", message, true);
      }
      const error = serviceErrorOf(result.headers);
      if (error === undefined) return { kind: "ok", payload: result.payload };
      return failedAttempt(errorCodeOf(error.code), error.message, error.unknownOutcome, error);
    }
    case "no-responders": {
      const hint = subject === undefined ? "" : `: is "${subject.split(".")[1]}" its name, and does it run?`;
      return failedAttempt("UNAVAILABLE", `no gateway of this cluster answers on the broker${hint}`, false);
    }
    case "not-sent":
      return {
        kind: "failed",
        code: "UNAVAILABLE",
        message: result.reason ?? "not connected to the broker",
        unknownOutcome: false,
        name: result.name,
        isUnsent: true,
        isHeld: result.isHeld,
      };
    case "no-answer":
      switch (result.why) {
        case "timeout":
          return failedAttempt("DEADLINE_EXCEEDED", "context deadline exceeded", true);
        case "disconnected":
          return failedAttempt(
            "UNAVAILABLE",
            "the connection to the broker broke before the answer came",
            true,
          );
        case "abandoned":
          return failedAttempt("UNAVAILABLE", "the gateway stopped serving before the answer came", true);
        case "closed":
          return failedAttempt("CANCELLED", "the client was closed", true);
      }
  }
}

export function failedAttempt(
  code: QuorateErrorCode,
  message: string,
  unknownOutcome: boolean,
  { name, details }: Omit<FailureReport, "message"> = {},
): AttemptResult {
  return { kind: "failed", code, message, unknownOutcome, name, details };
}

import type { Headers, RequestResult, Transport } from "@quorate/transport";
import { errorCodeOf } from "../errors";
import type { AttemptResult } from "./pending-call";

/** Headers of the NATS services framework for errors. */
const ERROR_CODE = "Nats-Service-Error-Code";
const ERROR_TEXT = "Nats-Service-Error";
/** The gateway's header for a write that may have taken effect despite the error. */
const OUTCOME = "Quorate-Outcome";

/** Sends a request of calls to a gateway. Every failure goes to `settle`, also that of a request which is too large to be sent. */
export function attempt(
  transport: Pick<Transport, "request">,
  { subject, payload, timeoutMs, headers }: AttemptRequest,
  settle: (result: AttemptResult) => void,
): void {
  try {
    transport.request(subject, payload, { timeoutMs, headers }, (result) => settle(attemptResultOf(result)));
  } catch (error) {
    settle(failed("INVALID_ARGUMENT", (error as Error).message, false));
  }
}

export interface AttemptRequest {
  readonly subject: string;
  readonly payload: Uint8Array;
  readonly timeoutMs: number;
  /** Those of the session. */
  readonly headers: Headers;
}

/** Converts the result of a transport request, including errors in the headers of a response. */
export function attemptResultOf(result: RequestResult): AttemptResult {
  switch (result.kind) {
    case "answer": {
      const status = result.headers?.[ERROR_CODE];
      if (status === undefined) return { kind: "ok", payload: result.payload };
      const isUnknown = result.headers?.[OUTCOME] === "unknown";
      return failed(errorCodeOf(Number(status)), result.headers?.[ERROR_TEXT] ?? "", isUnknown);
    }
    case "no-responders":
      return failed("UNAVAILABLE", "no gateway of this cluster answers on the broker", false);
    case "not-sent":
      return failed("UNAVAILABLE", "not connected to the broker", false);
    case "no-answer":
      switch (result.why) {
        case "timeout":
          return failed("DEADLINE_EXCEEDED", "context deadline exceeded", true);
        case "disconnected":
          return failed("UNAVAILABLE", "the connection to the broker broke before the answer came", true);
        case "closed":
          return failed("CANCELLED", "the client was closed", true);
      }
  }
}

function failed(
  code: ReturnType<typeof errorCodeOf>,
  message: string,
  unknownOutcome: boolean,
): AttemptResult {
  return { kind: "failed", code, message, unknownOutcome };
}

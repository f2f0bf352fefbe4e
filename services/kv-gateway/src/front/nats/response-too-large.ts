import { OPERATIONS, operationForSubject } from "@quorate/protocol";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";

/** Advice on how to get a smaller response, for the methods where that is possible. */
const ADVICE_BY_METHOD: Readonly<Record<string, string>> = {
  "kv.range": "use limit, and go on with the next key",
  "kv.txn": "use limit in its ranges, and leave out prev_kv",
  "kv.batch": "use limit in its ranges, and leave out prev_kv",
  "kv.put": "leave out prev_kv",
  "kv.deleterange": "leave out prev_kv, and use limit to read the keys before",
};
const GENERAL_ADVICE = "ask over HTTP or with the client library, which take larger answers";

/**
 * Returns the failure of a call whose response doesn't fit into one message.
 *
 * @param methodName The method: `kv.range`.
 * @param bytesMax The largest message of the broker; `undefined`: unknown.
 */
export function responseTooLargeFailure(
  methodName: string,
  responseBytes: number,
  bytesMax: number | undefined,
): RequestFailure {
  const sizeExplanation = `its answer has ${responseBytes} bytes, and the broker carries ${bytesMax ?? "fewer"} in one message (max_payload)`;
  if (isReadOnlyMethod(methodName)) return readTooLargeFailure(methodName, sizeExplanation);
  // The write has taken effect. It is still reported as an unknown outcome, because that tells a plain NATS
  // client that the write may have happened. The detail text says that it did.
  return {
    code: "message-too-large",
    unknownOutcome: true,
    detail: `quorate: ${methodName} was carried out, but ${sizeExplanation}: ${formatAdvice(methodName)}`,
  };
}

/** Returns the failure of a range that was given up because its response grew beyond `bytesMax`. */
export function rangeTooLargeFailure(bytesMax: number): RequestFailure {
  const sizeExplanation = `its answer has more than the ${bytesMax} bytes that the broker carries in one message (max_payload)`;
  return readTooLargeFailure("kv.range", sizeExplanation);
}

/** True if no request to this subject changes anything, so that a failure is always definite. */
function isReadOnlyMethod(subject: string): boolean {
  const name = operationForSubject(subject);
  return name !== undefined && OPERATIONS[name].audit === "read";
}

function readTooLargeFailure(name: string, sizeExplanation: string): RequestFailure {
  return definiteFailure(
    "message-too-large",
    `quorate: cannot answer ${name}: ${sizeExplanation}: ${formatAdvice(name)}`,
  );
}

function formatAdvice(name: string): string {
  const advice = ADVICE_BY_METHOD[name];
  return advice === undefined ? GENERAL_ADVICE : `${advice}, or ${GENERAL_ADVICE}`;
}

import { decodeBatchRequest, encodeBatchResponse, type BatchAnswer, type BatchCall } from "@quorate/wire";
import type { ApiMethod } from "../../call/api-method";
import type { RequestRates } from "../../middleware/limits/request-rates";
import type { KvApi } from "../../api/kv/kv-api";
import { limited } from "../../call/limited-method";
import { definite, type RequestFailure } from "../../call/request-failure";
import type { CallOutcome } from "../../call/routed-call";
import { statusOf } from "../../call/status";

/**
 * Answers `kv.batch`: many independent calls in one message. Each is validated, sent and answered like a single call. The answer to
 * the message waits for all of them.
 */
export function batchMethod(
  api: Pick<KvApi, "methodOf">,
  messageBytesMax: number,
  rates?: RequestRates,
): ApiMethod {
  const methodOf = (kind: BatchCall["kind"]): ApiMethod => {
    const method = limited(api.methodOf(kind), messageBytesMax);
    return rates?.method("quorate.KV/Batch", method) ?? method;
  };
  return (request, context, reply) => {
    let calls: readonly BatchCall[];
    try {
      calls = decodeBatchRequest(request);
    } catch (error) {
      reply({ kind: "failed", failure: definite("malformed", (error as Error).message) });
      return undefined;
    }
    if (calls.length === 1) {
      const { kind, bytes } = calls[0]!;
      return methodOf(kind)(bytes, context, (outcome) =>
        reply({ kind: "ok", bytes: encodeBatchResponse([answerOf(outcome)]) }),
      );
    }
    const answers: BatchAnswer[] = new Array<BatchAnswer>(calls.length);
    let missing = calls.length;
    const answer = (): void => reply({ kind: "ok", bytes: encodeBatchResponse(answers) });
    if (missing === 0) answer();
    calls.forEach((call, at) => {
      methodOf(call.kind)(call.bytes, context, (outcome) => {
        answers[at] = keptAnswerOf(outcome);
        missing -= 1;
        if (missing === 0) answer();
      });
    });
    return undefined;
  };
}

/** The bytes of an answer are valid only during its callback, so they are copied until all calls are answered. */
function keptAnswerOf(outcome: CallOutcome): BatchAnswer {
  const answer = answerOf(outcome);
  return answer.ok ? { ok: true, bytes: new Uint8Array(answer.bytes) } : answer;
}

function answerOf(outcome: CallOutcome): BatchAnswer {
  return outcome.kind === "ok" ? { ok: true, bytes: outcome.bytes } : errorOf(outcome.failure);
}

function errorOf(failure: RequestFailure): BatchAnswer {
  return { ok: false, ...statusOf(failure), unknownOutcome: failure.unknownOutcome };
}

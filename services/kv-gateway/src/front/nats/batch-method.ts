import { messageOf } from "@quorate/base";
import { decodeBatchRequest, encodeBatchResponse, type BatchAnswer, type BatchCall } from "@quorate/protocol";
import { type ApiMethod, type CallContext, fail } from "../../call/api-method";
import type { CallOutcome } from "../../call/routed-call";
import { statusOf, definite } from "../../call/request-failure";

/**
 * Answers `kv.batch`: many independent calls in one message. Each is validated, sent and answered like a single call. The answer to
 * the message waits for all of them.
 *
 * @param keptBytesMax Once the waiting answers have this size, further ranges are answered "too many requests".
 */
export function batchMethod(
  methodOf: (kind: BatchCall["kind"]) => ApiMethod,
  keptBytesMax: number,
): ApiMethod {
  return (request, context, done) => {
    let calls: readonly BatchCall[];
    try {
      calls = decodeBatchRequest(request);
    } catch (error) {
      return fail(done, "malformed", messageOf(error));
    }
    if (calls.length === 1) {
      const { kind, bytes } = calls[0]!;
      return methodOf(kind)(bytes, contextOf(calls[0]!, context), (outcome) =>
        done({ kind: "ok", bytes: encodeBatchResponse([answerOf(outcome)]) }),
      );
    }
    const answers: BatchAnswer[] = new Array<BatchAnswer>(calls.length);
    let missing = calls.length;
    let keptBytes = 0;
    const answer = (): void => done({ kind: "ok", bytes: encodeBatchResponse(answers) });
    if (missing === 0) answer();
    calls.forEach((call, at) => {
      methodOf(call.kind)(call.bytes, contextOf(call, context), (outcome) => {
        const isTooMuch = call.kind === "range" && outcome.kind === "ok" && keptBytes >= keptBytesMax;
        answers[at] = keptAnswerOf(
          isTooMuch ? { kind: "failed", failure: definite("too-many-requests") } : outcome,
        );
        if (outcome.kind === "ok") keptBytes += outcome.bytes.length;
        missing -= 1;
        if (missing === 0) answer();
      });
    });
    return undefined;
  };
}

function contextOf({ traceparent }: BatchCall, message: CallContext): CallContext {
  return traceparent === undefined ? message : { ...message, traceparent };
}

/** The bytes of an answer are valid only during its callback, so they are copied until all calls are answered. */
function keptAnswerOf(outcome: CallOutcome): BatchAnswer {
  const answer = answerOf(outcome);
  return answer.ok ? { ok: true, bytes: new Uint8Array(answer.bytes) } : answer;
}

function answerOf(outcome: CallOutcome): BatchAnswer {
  if (outcome.kind === "ok") return { ok: true, bytes: outcome.bytes };
  const { failure } = outcome;
  return { ok: false, ...statusOf(failure), unknownOutcome: failure.unknownOutcome, name: failure.code };
}

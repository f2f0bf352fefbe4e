import { messageOf } from "@quorate/base";
import { decodeBatchRequest, encodeBatchResponse, tryDecode, type BatchCall } from "@quorate/protocol";
import { decodeCompactRequest } from "@quorate/wire";
import { type ApiMethod, type CallContext, fail, PACED_BYTES_MIN } from "../../call/api-method";
import { isBudgeted } from "../../call/routed-call";
import { BatchResponseCollector, type BatchMemory, toFailedResponse } from "./batch-response-collector";

/**
 * Serves `kv.batch`: many independent calls in one message. Each is validated, sent and completed like a
 * single call. The response to the message waits for all of them.
 */
export function batchMethod(
  methodForKind: (kind: BatchCall["kind"]) => ApiMethod,
  memory: BatchMemory,
): ApiMethod {
  return (request, context, done) => {
    let calls: readonly BatchCall[];
    try {
      calls = decodeBatchRequest(request);
    } catch (error) {
      return fail(done, "malformed", messageOf(error));
    }
    if (calls.length === 0) return void done({ kind: "ok", bytes: encodeBatchResponse([]) });
    if (calls.length === 1) {
      const { kind, bytes } = calls[0]!;
      return methodForKind(kind)(bytes, withCallTrace(calls[0]!, context), (outcome) => {
        if (
          outcome.kind === "ok" &&
          isBudgeted(outcome.memoryHandle) &&
          outcome.bytes.length >= PACED_BYTES_MIN
        )
          return new BatchResponseCollector(1, context, memory, done).add(0, false, outcome);
        const response =
          outcome.kind === "ok"
            ? ({ ok: true, bytes: outcome.bytes } as const)
            : toFailedResponse(outcome.failure);
        done({ kind: "ok", bytes: encodeBatchResponse([response]) });
      });
    }
    const collector = new BatchResponseCollector(calls.length, context, memory, done);
    // A physical compaction waits until earlier multi-part responses have been fetched. A batch normally
    // leaves its large responses at their members until all its calls complete, so the two would wait for
    // each other. Therefore a batch with such a compaction fetches its responses at once.
    const batchContext = calls.some(isPhysicalCompaction) ? context : { ...context, batch: memory };
    calls.forEach((call, index) => {
      methodForKind(call.kind)(call.bytes, withCallTrace(call, batchContext), (outcome) =>
        collector.add(index, call.kind === "range", outcome),
      );
    });
    return undefined;
  };
}

function isPhysicalCompaction({ kind, bytes }: BatchCall): boolean {
  return kind === "compact" && tryDecode(decodeCompactRequest, bytes)?.physical === true;
}

function withCallTrace({ traceparent }: BatchCall, batchContext: CallContext): CallContext {
  return traceparent === undefined ? batchContext : { ...batchContext, traceparent };
}

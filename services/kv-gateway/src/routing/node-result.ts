import { type NodeAnswer, type Result, tryDecode } from "@quorate/wire";
import { definite } from "../call/request-failure";
import type { AnswerParts } from "../call/answer-parts";
import type { RoutedCall } from "../call/routed-call";

/** A small answer is copied all the same: it then shares a write with others. */
const COPIED_BYTES_MAX = 32 * 1024;

/** Decodes a node's answer to a batch of `count` calls. `undefined`: it is invalid or has another number of results. */
export function readableAnswer(
  payload: Uint8Array,
  decode: (payload: Uint8Array) => NodeAnswer,
  count: number,
): NodeAnswer | undefined {
  const answer = tryDecode(decode, payload);
  return answer?.kind === "results" && answer.results.length !== count ? undefined : answer;
}

/**
 * Settles a call with the result of its execution. The answer isn't decoded.
 *
 * @param partsOf Opens a large answer that stayed at the member.
 * @param isLasting True if the memory of the result never changes.
 */
export function settleFromResult(
  call: RoutedCall,
  result: Result,
  partsOf: (answer: bigint) => AnswerParts,
  isLasting = false,
): void {
  if (result.cost !== undefined) call.kept(result.cost.keptValues);
  if (result.ok && result.large !== undefined) call.succeedInParts(result.bytes, partsOf(result.large));
  else if (result.ok)
    call.succeed(result.bytes, result.next, isLasting && result.bytes.length > COPIED_BYTES_MAX);
  else call.fail(definite(result.failure.code, result.failure.detail));
}

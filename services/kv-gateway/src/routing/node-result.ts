import { tryDecode } from "@quorate/protocol";
import { decodeNodeResponse, mayHaveTakenEffect, type NodeResponse, type Result } from "@quorate/wire";
import { definiteFailure } from "../call/request-failure";
import { PartFetcher, type PartFetcherOptions } from "../call/part-fetcher";
import type { RoutedCall } from "../call/routed-call";
import type { BatchDependencies } from "./batch-sender";

/**
 * A response up to this size is copied even if its buffer is immutable. The copy lets several small responses
 * share one write to the socket.
 */
const COPIED_BYTES_MAX = 32 * 1024;

/**
 * Decodes a node's response to a batch of `count` calls. Returns `undefined` if the response is invalid or
 * doesn't have exactly `count` results.
 */
export function decodeBatchResults(payload: Uint8Array, count: number): NodeResponse | undefined {
  const response = tryDecode(decodeNodeResponse, payload);
  return response?.kind === "results" && response.results.length !== count ? undefined : response;
}

/**
 * Completes a call with the result that a member returned. The etcd response inside the result isn't decoded.
 *
 * @param partSource For a multi-part response: the member that holds the remaining parts, and the failure to
 *   report if they are lost.
 * @param isImmutable True if the result's buffer never changes.
 */
export function settleFromResult(
  call: RoutedCall,
  result: Result,
  partSource: Omit<PartFetcherOptions, "id">,
  { transport, subjects, clock }: BatchDependencies,
  isImmutable = false,
): void {
  if (result.cost !== undefined) call.recordRewrittenValues(result.cost.keptValues);
  if (result.ok && result.large !== undefined)
    call.succeedInParts(
      result.bytes,
      new PartFetcher({ ...partSource, id: result.large }, transport, subjects, clock),
    );
  else if (result.ok)
    call.succeed(result.bytes, result.next, isImmutable && result.bytes.length > COPIED_BYTES_MAX);
  else {
    const { code, detail, quota } = result.failure;
    // A read never has an unknown outcome. The line below needs no check for reads, because
    // `lostFailure.unknownOutcome` is true only for writes.
    call.fail({
      ...definiteFailure(code, detail),
      ...(quota && { quota }),
      unknownOutcome: mayHaveTakenEffect(result.failure) && partSource.lostFailure.unknownOutcome,
    });
  }
}

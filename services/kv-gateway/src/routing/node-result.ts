import { tryDecode } from "@quorate/protocol";
import { decodeNodeResponse, mayHaveTakenEffect, type NodeResponse, type Result } from "@quorate/wire";
import { definiteFailure } from "../call/request-failure";
import { PartFetcher, type PartFetcherOptions } from "../call/part-fetcher";
import type { RoutedCall } from "../call/routed-call";
import type { BatchDependencies } from "./batch-sender";

/**
 * A response up to this size is copied even if its memory never changes. The copy shares a write to the
 * socket with other responses.
 */
const COPIED_BYTES_MAX = 32 * 1024;

/**
 * Decodes a node's response to a batch of `count` calls. `undefined`: it is invalid or has another number of
 * results.
 */
export function decodeBatchResults(payload: Uint8Array, count: number): NodeResponse | undefined {
  const response = tryDecode(decodeNodeResponse, payload);
  return response?.kind === "results" && response.results.length !== count ? undefined : response;
}

/**
 * Settles a call with the result of its execution. The response isn't decoded.
 *
 * @param source The member that keeps the rest of a large response, and the failure to report if that rest is
 *   lost.
 * @param isImmutable True if the memory of the result never changes.
 */
export function settleFromResult(
  call: RoutedCall,
  result: Result,
  source: Omit<PartFetcherOptions, "id">,
  { transport, subjects, clock }: BatchDependencies,
  isImmutable = false,
): void {
  if (result.cost !== undefined) call.recordRewrittenValues(result.cost.keptValues);
  if (result.ok && result.large !== undefined)
    call.succeedInParts(
      result.bytes,
      new PartFetcher({ ...source, id: result.large }, transport, subjects, clock),
    );
  else if (result.ok)
    call.succeed(result.bytes, result.next, isImmutable && result.bytes.length > COPIED_BYTES_MAX);
  else {
    const { code, detail, quota } = result.failure;
    // `lostFailure` has an unknown outcome only for a write, so a failed read stays definite.
    call.fail({
      ...definiteFailure(code, detail),
      ...(quota && { quota }),
      unknownOutcome: mayHaveTakenEffect(result.failure) && source.lostFailure.unknownOutcome,
    });
  }
}

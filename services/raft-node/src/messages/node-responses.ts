import { encodeNodeResponse, type RefusalReason, type Result } from "@quorate/wire";
import type { LeadershipView } from "./raft-messages";

export function encodeRefusalResponse(reason: RefusalReason, { term, leader }: LeadershipView): Uint8Array {
  return encodeNodeResponse({ kind: "refused", refusal: { reason, term, leader } });
}

export function encodeResults(results: readonly Result[]): Uint8Array {
  return encodeNodeResponse({ kind: "results", results });
}

export function internalFailure(detail: string): Result {
  return { ok: false, failure: { code: "internal", detail } };
}

/**
 * The result for a request whose deadline has passed. The requester has given up by then. The result is sent
 * only so that the bookkeeping for the pending request is freed.
 */
export const TIMED_OUT_RESULT = internalFailure("not done in time");

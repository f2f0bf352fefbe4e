import type { RequestMemoryBudget } from "@quorate/transport";
import type { IncompleteRequests } from "./incomplete-requests";
import type { MemoryPressure } from "./memory-pressure";

/**
 * Counts the requests that arrive in fragments over NATS against the limit for incomplete requests, but only
 * under memory pressure.
 *
 * With enough memory they don't count. The client library sends the first part of each of its requests before
 * any second part, so a harmless burst of requests would exceed the limit for a moment, and be refused.
 */
export function fragmentedRequestLimit(
  incomplete: IncompleteRequests,
  memory: MemoryPressure,
): RequestMemoryBudget {
  return {
    hold(request, bytes, addedBytes) {
      if (memory.isUnderPressure) incomplete.track(request, bytes);
      else memory.recordAllocation(addedBytes);
    },
    release: (request) => incomplete.release(request),
  };
}

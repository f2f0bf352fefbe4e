import type { RequestMemoryBudget } from "@quorate/transport";
import type { IncompleteRequests } from "./incomplete-requests";
import type { MemoryPressure } from "./memory-pressure";

/**
 * Counts the requests that arrive in fragments over NATS against the memory limit for incomplete requests,
 * but only under memory pressure.
 *
 * Without memory pressure, such requests are not counted. The client library sends the first fragment of all
 * its requests before any second fragment. So a harmless burst of requests would briefly exceed the limit,
 * and be refused.
 */
export function fragmentedRequestLimit(
  incompleteRequests: IncompleteRequests,
  memoryPressure: MemoryPressure,
): RequestMemoryBudget {
  return {
    hold(request, bytes, addedBytes) {
      if (memoryPressure.isUnderPressure) incompleteRequests.track(request, bytes);
      else memoryPressure.recordAllocation(addedBytes);
    },
    release: (request) => incompleteRequests.release(request),
  };
}

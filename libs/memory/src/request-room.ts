import type { RequestRoom } from "@quorate/transport";
import type { IncompleteRequests } from "./incomplete-requests";
import type { MemoryPressure } from "./memory-pressure";

/**
 * Lets the requests that come in parts over NATS share the limit for the incomplete requests of all doors, while memory is short.
 *
 * With enough memory they don't count. The client library sends the first part of each of its requests before any second part, so a
 * harmless burst of requests would exceed the limit for a moment, and be refused.
 */
export function requestRoom(incomplete: IncompleteRequests, memory: MemoryPressure): RequestRoom {
  return {
    hold(request, bytes, more) {
      if (memory.isShort) incomplete.hold(request, bytes);
      else memory.took(more);
    },
    release: (request) => incomplete.release(request),
  };
}

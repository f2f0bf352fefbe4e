import type { RequestRoom } from "@quorate/transport";
import type { IncompleteRequests } from "./incomplete-requests";
import type { MemoryPressure } from "./memory-pressure";

/**
 * Counts the requests that come in parts over NATS among the incomplete requests of all doors, but only while memory is short. The client
 * library sends the first parts of all its requests before any second part. So an ordinary burst is large, although it is soon complete.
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

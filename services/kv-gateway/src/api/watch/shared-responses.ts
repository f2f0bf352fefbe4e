import type { WatchOrigin } from "@quorate/protocol";
import { encodeWatchResponse } from "@quorate/wire";

/**
 * The watch id in the part of a response that several watchers share. Protobuf doesn't encode a 0, so the id
 * is left out.
 */
const SHARED_ID = 0n;

interface CachedResponse {
  readonly origin: WatchOrigin;
  readonly revision: number;
  readonly bytes: Uint8Array;
}

/**
 * Caches encoded responses by their list of events. A fan-out in this process gives all streams the same
 * list, and an entry lives no longer than that list.
 */
const RESPONSE_CACHE = new WeakMap<readonly Uint8Array[], CachedResponse>();

/** Encodes a response without its watch id, once for all streams that get the same events. */
export function encodeSharedResponse(
  origin: WatchOrigin,
  revision: number,
  events: readonly Uint8Array[],
): Uint8Array {
  const cached = RESPONSE_CACHE.get(events);
  if (cached?.revision === revision && hasSameHeader(cached.origin, origin)) return cached.bytes;
  const bytes = encodeWatchResponse({ origin, revision, watchId: SHARED_ID, events });
  if (events.length === 1) RESPONSE_CACHE.set(events, { origin, revision, bytes });
  return bytes;
}

function hasSameHeader(origin: WatchOrigin, other: WatchOrigin): boolean {
  return (
    origin.clusterId === other.clusterId && origin.memberId === other.memberId && origin.term === other.term
  );
}

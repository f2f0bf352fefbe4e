import type { WatchOrigin } from "@quorate/protocol";
import { encodeWatchResponse } from "@quorate/wire";

/**
 * The placeholder watch id for a response body that several watchers share. Protobuf omits a field whose
 * value is 0, so each watcher's real id can be added separately.
 */
const OMITTED_WATCH_ID = 0n;

interface CachedResponse {
  /** The cluster id, member id and term in the response's header. */
  readonly origin: WatchOrigin;
  readonly revision: number;
  readonly bytes: Uint8Array;
}

/**
 * Caches encoded watch responses, keyed by their array of events. A fan-out in this process passes the same
 * array object to all streams, so they share one encoding. A cache entry is collected together with its
 * array.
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
  const bytes = encodeWatchResponse({ origin, revision, watchId: OMITTED_WATCH_ID, events });
  if (events.length === 1) RESPONSE_CACHE.set(events, { origin, revision, bytes });
  return bytes;
}

function hasSameHeader(origin: WatchOrigin, other: WatchOrigin): boolean {
  return (
    origin.clusterId === other.clusterId && origin.memberId === other.memberId && origin.term === other.term
  );
}

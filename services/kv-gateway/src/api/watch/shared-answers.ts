import type { WatchOrigin } from "@quorate/protocol";
import { encodeWatchResponse } from "@quorate/wire";

/** Leaves the id out of the part of a response that several watchers share. */
const SHARED_ID = 0n;

interface Encoded {
  readonly origin: WatchOrigin;
  readonly revision: number;
  readonly bytes: Uint8Array;
}

/** A fan-out in this process gives all streams the same list for an event. A response is kept no longer than that list. */
const ENCODED = new WeakMap<readonly Uint8Array[], Encoded>();

/** Encodes a response without its watch id, once for all streams that get the same events. */
export function sharedAnswer(
  origin: WatchOrigin,
  revision: number,
  events: readonly Uint8Array[],
): Uint8Array {
  const known = ENCODED.get(events);
  if (known?.revision === revision && hasSameHeader(known.origin, origin)) return known.bytes;
  const bytes = encodeWatchResponse({ origin, revision, watchId: SHARED_ID, events });
  if (events.length === 1) ENCODED.set(events, { origin, revision, bytes });
  return bytes;
}

function hasSameHeader(one: WatchOrigin, other: WatchOrigin): boolean {
  return one.clusterId === other.clusterId && one.memberId === other.memberId && one.term === other.term;
}

import { ParcelKind, type Payload } from "@quorate/base";
import type { WatchItem } from "@quorate/watch";
import { encodeWatchControl, encodeWatchDelivery, type WatchDeliveryMessage } from "./watch-stream";

/** Packs watch control messages as parcels: payloads that are encoded only when their bytes are needed. */
export const WATCH_CONTROLS = new ParcelKind(encodeWatchControl);
/** Packs watch deliveries as parcels: payloads that are encoded only when their bytes are needed. */
export const WATCH_DELIVERIES = new ParcelKind(encodeWatchDelivery);

/**
 * The events of an unencoded watch delivery point into larger buffers, and keep them in memory. This is the
 * limit for the extra bytes that are kept so. Encoding saves nothing below it, because a small encoded
 * delivery keeps as much of Node's buffer pool in memory.
 */
const RETAINED_BYTES_MAX = 64 * 1024;

/**
 * Packs a watch delivery for sending. Its events are views into the buffers of larger event batches, and
 * would keep those buffers in memory until the client reads the delivery. So a delivery with a few events
 * from large buffers is encoded at once, which copies the events.
 */
export function packDelivery(message: WatchDeliveryMessage): Payload {
  return message.kind === "delivery" && extraRetainedBytes(message.delivery.items) > RETAINED_BYTES_MAX
    ? encodeWatchDelivery(message)
    : WATCH_DELIVERIES.pack(message);
}

/** Returns an upper bound of the bytes that the events' buffers hold besides the events. */
function extraRetainedBytes(items: readonly WatchItem[]): number {
  let extraBytes = 0;
  let previousBuffer: ArrayBufferLike | undefined;
  let countedEndOffset = 0;
  for (const item of items) {
    if (item.kind !== "events") continue;
    for (const { buffer, byteOffset, length } of item.events) {
      if (buffer !== previousBuffer) {
        extraBytes = extraBytes + buffer.byteLength;
        previousBuffer = buffer;
        countedEndOffset = 0;
      }
      // Several items may share the same event, whose bytes must be subtracted only once.
      if (byteOffset < countedEndOffset) continue;
      extraBytes -= length;
      countedEndOffset = byteOffset + length;
    }
  }
  return extraBytes;
}

import { ParcelKind, type Payload } from "@quorate/base";
import type { WatchItem } from "@quorate/watch";
import { encodeWatchControl, encodeWatchDelivery, type WatchDeliveryMessage } from "./watch-stream";

export const WATCH_CONTROLS = new ParcelKind(encodeWatchControl);
export const WATCH_DELIVERIES = new ParcelKind(encodeWatchDelivery);

/** How much foreign memory a parcel may keep alive. A small encoded delivery keeps as much of Node's buffer pool. */
const OTHER_BYTES_MAX = 64 * 1024;

/**
 * Packs a delivery. Its events are views into batches of the feed or of the history, and would keep those in memory until the client reads.
 * So a delivery with a few events of large batches is encoded, which copies them.
 */
export function packDelivery(message: WatchDeliveryMessage): Payload {
  return message.kind === "delivery" && otherBytesOf(message.delivery.items) > OTHER_BYTES_MAX
    ? encodeWatchDelivery(message)
    : WATCH_DELIVERIES.pack(message);
}

/** Returns how much of the events' memory holds something else, at most. */
function otherBytesOf(items: readonly WatchItem[]): number {
  let bytes = 0;
  let last: ArrayBufferLike | undefined;
  let end = 0;
  for (const item of items) {
    if (item.kind !== "events") continue;
    for (const { buffer, byteOffset, length } of item.events) {
      if (buffer !== last) {
        bytes = bytes + buffer.byteLength;
        last = buffer;
        end = 0;
      }
      // Several items may have the same event, which fills its part of the memory only once.
      if (byteOffset < end) continue;
      bytes -= length;
      end = byteOffset + length;
    }
  }
  return bytes;
}

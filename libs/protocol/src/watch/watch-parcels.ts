import { ParcelKind, type Payload } from "@quorate/base";
import type { WatchItem } from "@quorate/watch";
import { encodeWatchControl, encodeWatchDelivery, type WatchDeliveryMessage } from "./watch-stream";

export const WATCH_CONTROLS = new ParcelKind(encodeWatchControl);
export const WATCH_DELIVERIES = new ParcelKind(encodeWatchDelivery);

/**
 * The most unrelated memory that an unencoded delivery may keep alive. A small encoded one retains as much of
 * Node's buffer pool.
 */
const RETAINED_BYTES_MAX = 64 * 1024;

/**
 * Packs a delivery. Its events are views into batches of the feed or of the history, and would keep those in
 * memory until the client reads. So a delivery with a few events of large batches is encoded, which copies
 * them.
 */
export function packDelivery(message: WatchDeliveryMessage): Payload {
  return message.kind === "delivery" && extraRetainedBytes(message.delivery.items) > RETAINED_BYTES_MAX
    ? encodeWatchDelivery(message)
    : WATCH_DELIVERIES.pack(message);
}

/** Returns an upper bound of the bytes that the events' buffers hold besides the events. */
function extraRetainedBytes(items: readonly WatchItem[]): number {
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

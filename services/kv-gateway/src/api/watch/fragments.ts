/** The most bytes of a response without its events. */
const HEAD_BYTES = 128;
/** The most bytes for the tag and length of an event. */
export const EVENT_HEAD_BYTES = 6;

/** Splits the events of a response into parts below `bytesMax`. A single larger event makes a part of its own. */
export function fragmentsOf(events: readonly Uint8Array[], bytesMax: number): (readonly Uint8Array[])[] {
  const parts: Uint8Array[][] = [];
  let part: Uint8Array[] = [];
  let bytes = HEAD_BYTES;
  for (const event of events) {
    const size = event.length + EVENT_HEAD_BYTES;
    if (part.length > 0 && bytes + size >= bytesMax) {
      parts.push(part);
      part = [];
      bytes = HEAD_BYTES;
    }
    part.push(event);
    bytes += size;
  }
  parts.push(part);
  return parts;
}

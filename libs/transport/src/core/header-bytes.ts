import type { Headers } from "../transport";

/** The first line of the headers, and the empty line that ends them. */
const FRAME_BYTES = "NATS/1.0\r\n\r\n".length;
/** The colon and space after the name, and the line break after the value. */
const LINE_BYTES = ": \r\n".length;

/** Returns the size of the headers in a NATS message. The broker counts them as part of the message. */
export function headerBytesOf(headers: Headers | undefined): number {
  if (headers === undefined) return 0;
  return Object.entries(headers).reduce(
    (bytes, [name, value]) => bytes + Buffer.byteLength(name) + Buffer.byteLength(value) + LINE_BYTES,
    FRAME_BYTES,
  );
}

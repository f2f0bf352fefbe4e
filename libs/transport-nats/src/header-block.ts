import type { Headers } from "@quorate/transport";

/** The maximum number of headers to read from one message. The others are ignored. */
export const HEADERS_MAX = 128;

/** The headers of a message: `NATS/1.0[ status[ text]]`, then lines `Name: value`. */
export interface HeaderBlock {
  /** The broker's status code, such as 503 for "no responders"; 0 if there is none. */
  readonly status: number;
  /** The headers, with only the first value of each name. Quorate never sends a header twice. */
  readonly headers: Headers;
}

const STATUS_LINE = /^NATS\/1\.0 +(\d{3})(?: |$)/;

/**
 * Parses the headers of a received message. Never throws, and takes linear time, because any client can send
 * any headers and the broker doesn't check them. The library's own parser throws on names that aren't ASCII.
 * That parser also compares each name with all earlier names, which takes minutes for the 200,000 headers
 * that fit into a message.
 */
export function readHeaderBlock(block: Uint8Array): HeaderBlock {
  const text = Buffer.from(block.buffer, block.byteOffset, block.byteLength).toString("utf8");
  const firstLineEnd = findLineEnd(text, 0);
  const status = Number(STATUS_LINE.exec(text.slice(0, firstLineEnd))?.[1] ?? 0);
  const valuesByName = new Map<string, string>();
  let lineCount = 0;
  for (let offset = firstLineEnd + 2; offset < text.length && lineCount < HEADERS_MAX; lineCount += 1) {
    const end = findLineEnd(text, offset);
    const line = text.slice(offset, end);
    const colonIndex = line.indexOf(":");
    if (colonIndex > 0) {
      const name = line.slice(0, colonIndex);
      if (!valuesByName.has(name)) valuesByName.set(name, line.slice(colonIndex + 1).trim());
    }
    offset = end + 2;
  }
  return { status, headers: Object.fromEntries(valuesByName) };
}

/** Encodes the headers of a message. Names and values must have no line breaks. */
export function writeHeaderBlock(headers: Headers): Uint8Array {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  return Buffer.from(`NATS/1.0\r\n${lines.join("")}\r\n`);
}

function findLineEnd(text: string, from: number): number {
  const end = text.indexOf("\r\n", from);
  return end === -1 ? text.length : end;
}

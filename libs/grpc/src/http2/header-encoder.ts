import type { OutgoingHttpHeaders } from "node:http2";
import { CONNECTION_FIELDS } from "./header-field";

/** The one-byte HPACK encoding of `:status: 200`, as an index into the static table. */
const STATUS_200 = 0x88;
/** The first byte of an HPACK "literal header field without indexing" with a literal name. */
const LITERAL_FIELD = 0;
const STRING_LENGTH_PREFIX_MAX = 0x7f;

/**
 * An HPACK instruction that sets the dynamic table's size to 0. The server sends it once, before the first
 * header block. If the client later changes the table size limit, the server then needn't send another size
 * update (RFC 7541, section 4.2).
 */
export const DISABLE_DYNAMIC_TABLE = Buffer.of(0x20);

/**
 * A cache of encoded header blocks, keyed by the header object. Most responses reuse the same header objects.
 */
const encodedBlockCache = new WeakMap<OutgoingHttpHeaders, Buffer>();

/**
 * Encodes headers without the dynamic table (HPACK, RFC 7541, section 6.2.2), so that the result can be
 * cached. Leaves out fields that HTTP/2 forbids, such as `connection`.
 *
 * @param headers The headers. The object is the cache key, so the caller must not modify it afterwards.
 */
export function encodeHeaders(headers: OutgoingHttpHeaders): Buffer {
  return encodedBlockCache.getOrInsertComputed(headers, encodeBlock);
}

function encodeBlock(headers: OutgoingHttpHeaders): Buffer {
  const { ":status": status, ...fields } = headers;
  const bytes: number[] = [];
  // Pseudo-header fields must come first (RFC 9113, section 8.3).
  if (Number(status) === 200) bytes.push(STATUS_200);
  else if (status !== undefined) pushField(bytes, ":status", `${status}`);
  for (const [name, value] of Object.entries(fields)) {
    const lowerCaseName = name.toLowerCase();
    if (value === undefined || CONNECTION_FIELDS.has(lowerCaseName)) continue;
    for (const item of Array.isArray(value) ? value : [value])
      pushField(bytes, lowerCaseName, sanitizeValue(`${item}`));
  }
  return Buffer.from(bytes);
}

/**
 * Makes a header value valid. Clients refuse responses with line breaks in a value, or with spaces at its
 * ends (RFC 9113, section 8.2.1).
 */
function sanitizeValue(value: string): string {
  return value.replace(/[\0\r\n]/g, " ").replace(/^[ \t]+|[ \t]+$/g, "");
}

function pushField(bytes: number[], name: string, value: string): void {
  bytes.push(LITERAL_FIELD);
  pushString(bytes, name);
  pushString(bytes, value);
}

function pushString(bytes: number[], text: string): void {
  let length = text.length;
  if (length < STRING_LENGTH_PREFIX_MAX) bytes.push(length);
  else {
    bytes.push(STRING_LENGTH_PREFIX_MAX);
    for (length -= STRING_LENGTH_PREFIX_MAX; length >= 0x80; length = Math.floor(length / 0x80))
      bytes.push((length & 0x7f) | 0x80);
    bytes.push(length);
  }
  for (let index = 0; index < text.length; index += 1) bytes.push(text.charCodeAt(index) & 0xff);
}

import { concatBytes, utf8 } from "@quorate/base";
import { constants } from "node:http2";

const HEADERS = 1;
const RST_STREAM = 3;
const SETTINGS = 4;
const END_HEADERS = constants.NGHTTP2_FLAG_END_HEADERS;

/** Returns an HTTP/2 frame (RFC 9113, section 4.1). It is for sequences that no client library sends. */
export function http2Frame(
  type: number,
  flags: number,
  stream: number,
  payload: ArrayLike<number>,
): Uint8Array {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt8(type, 3);
  head.writeUInt8(flags, 4);
  head.writeUInt32BE(stream, 5);
  return concatBytes([head, Uint8Array.from(payload)]);
}

/** The first frames of a client. They already confirm the server's settings. */
export const HTTP2_PREFACE: readonly Uint8Array[] = [
  utf8("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  http2Frame(SETTINGS, 0, 0, []),
  http2Frame(SETTINGS, constants.NGHTTP2_FLAG_ACK, 0, []),
];

/** Returns the headers of a request with a body. */
export function requestHeaders(stream: number, path: string, type: string): Uint8Array {
  const headers = {
    ":method": "POST",
    ":scheme": "http",
    ":path": path,
    ":authority": "localhost",
    "content-type": type,
  };
  return http2Frame(HEADERS, END_HEADERS, stream, concatBytes(Object.entries(headers).map(literalField)));
}

/**
 * Returns the headers of a call, followed by a reset.
 *
 * @param code The error code of RFC 9113.
 */
export function resetCall(stream: number, path: string, type: string, code: number): Uint8Array[] {
  const reason = Buffer.alloc(4);
  reason.writeUInt32BE(code);
  return [requestHeaders(stream, path, type), http2Frame(RST_STREAM, 0, stream, reason)];
}

/**
 * Encodes a header field as a literal without indexing (RFC 7541, 6.2.2). Name and value must be shorter than
 * 127 bytes.
 */
function literalField([name, value]: readonly [string, string]): Uint8Array {
  const nameBytes = utf8(name);
  const valueBytes = utf8(value);
  return concatBytes([
    Uint8Array.of(0, nameBytes.length),
    nameBytes,
    Uint8Array.of(valueBytes.length),
    valueBytes,
  ]);
}

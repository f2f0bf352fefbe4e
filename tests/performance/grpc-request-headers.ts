/** Indexes in HPACK's static table (RFC 7541, appendix A). */
const METHOD_POST = 0x83;
const SCHEME_HTTP = 0x86;
const AUTHORITY = 1;
const PATH = 4;
const CONTENT_TYPE = 31;
/** A 4-bit index continues in the next byte from this value on. */
const PREFIX_MAX = 15;

/**
 * Encodes the headers of a gRPC request without the dynamic table, so that they are the same bytes for every
 * call.
 *
 * @param path Such as `/etcdserverpb.KV/Range`. Path, authority and token must be shorter than 127 bytes.
 * @param token That of a user who has logged in.
 */
export function grpcRequestHeaders(path: string, authority: string, token?: string): Buffer {
  return Buffer.concat([
    Buffer.of(METHOD_POST, SCHEME_HTTP),
    Buffer.concat([Buffer.of(PATH), literal(path)]),
    Buffer.concat([Buffer.of(AUTHORITY), literal(authority)]),
    Buffer.concat([Buffer.of(PREFIX_MAX, CONTENT_TYPE - PREFIX_MAX), literal("application/grpc")]),
    Buffer.concat([Buffer.of(0), literal("te"), literal("trailers")]),
    ...(token === undefined ? [] : [Buffer.of(0), literal("token"), literal(token)]),
  ]);
}

function literal(text: string): Buffer {
  return Buffer.from(`${String.fromCharCode(text.length)}${text}`, "latin1");
}

import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http2";
import { ACCEPTED_ENCODINGS } from "./messages";
import { type GrpcStatus, GrpcCode } from "./status";

/**
 * The HTTP/2 headers of every gRPC response. All responses share this object, so callers must not modify it.
 */
export const RESPONSE_HEADERS: OutgoingHttpHeaders = {
  ":status": 200,
  "content-type": "application/grpc",
  "grpc-accept-encoding": ACCEPTED_ENCODINGS,
};

const ERROR_NAME_HEADER = "quorate-error";
const ERROR_DETAILS_HEADER = "quorate-error-details";

const OK_TRAILERS: OutgoingHttpHeaders = { "grpc-status": "0" };

/**
 * Returns the trailers of a gRPC response. Most successful responses share one object, so callers must not
 * modify the result.
 */
export function trailersOf(status: GrpcStatus): OutgoingHttpHeaders {
  const { code, message, retryMs } = status;
  if (code === GrpcCode.OK && message === "") return OK_TRAILERS;
  return {
    "grpc-status": `${code}`,
    ...(message !== "" && { "grpc-message": encodeStatusMessage(message) }),
    // gRPC's standard header for the retry delay, which its clients obey.
    ...(retryMs !== undefined && { "grpc-retry-pushback-ms": `${retryMs}` }),
    ...failureHeaders(status),
  };
}

/** Returns the headers that carry a failure's machine-readable name and details. */
export function failureHeaders({
  name,
  details,
}: Pick<GrpcStatus, "name" | "details">): Record<string, string> {
  return { ...(name && { [ERROR_NAME_HEADER]: name }), ...(details && { [ERROR_DETAILS_HEADER]: details }) };
}

/**
 * Percent-encodes a status message as gRPC requires. Printable ASCII except "%" stays unchanged, and other
 * characters become their escaped UTF-8 bytes. Leading and trailing spaces are escaped too, because HTTP/2
 * forbids them (RFC 9113, section 8.2.1).
 */
export function encodeStatusMessage(text: string): string {
  return text
    .toWellFormed()
    .replace(/[^ -$&-~]+|^ +| +$/gu, (part) =>
      Array.from(Buffer.from(part), (byte) => `%${byte.toString(16).toUpperCase().padStart(2, "0")}`).join(
        "",
      ),
    );
}

/** Maps the HTTP error status of a proxy to a gRPC code, as gRPC's specification defines. */
const GRPC_CODE_BY_HTTP_STATUS: Readonly<Record<number, number>> = {
  400: GrpcCode.INTERNAL,
  401: GrpcCode.UNAUTHENTICATED,
  403: GrpcCode.PERMISSION_DENIED,
  404: GrpcCode.UNIMPLEMENTED,
  429: GrpcCode.UNAVAILABLE,
  502: GrpcCode.UNAVAILABLE,
  503: GrpcCode.UNAVAILABLE,
  504: GrpcCode.UNAVAILABLE,
};

/**
 * Reads the gRPC status from the headers or trailers of a response. Returns `undefined` for the headers of a
 * normal response, whose status follows in the trailers.
 */
export function readGrpcStatus(headers: IncomingHttpHeaders): GrpcStatus | undefined {
  const code = headers["grpc-status"];
  if (code !== undefined) {
    const message = decodeStatusMessage(String(headers["grpc-message"] ?? ""));
    const name = firstValue(headers[ERROR_NAME_HEADER]);
    const details = firstValue(headers[ERROR_DETAILS_HEADER]);
    return { code: Number(code), message, ...(name && { name }), ...(details && { details }) };
  }
  const httpStatus = headers[":status"];
  if (httpStatus === undefined || Number(httpStatus) === 200) return undefined;
  const message = `the server answers with HTTP status ${String(httpStatus)}`;
  return { code: GRPC_CODE_BY_HTTP_STATUS[Number(httpStatus)] ?? GrpcCode.UNKNOWN, message };
}

function decodeStatusMessage(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

export function isGrpc(headers: IncomingHttpHeaders): boolean {
  const contentType = String(headers["content-type"]);
  return headers[":method"] === "POST" && contentType.startsWith("application/grpc");
}

const MS_PER_TIMEOUT_UNIT: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/**
 * Reads the header `Grpc-Timeout`: digits and a unit, such as `500m` for half a second (gRPC over HTTP/2).
 *
 * @returns Milliseconds; Infinity if there is no header, `undefined` if it is malformed.
 */
export function parseGrpcTimeoutMs(header: string | undefined): number | undefined {
  if (header === undefined) return Infinity;
  const [, digits, unit] = /^(\d{1,8})([HMSmun])$/.exec(header) ?? [];
  if (digits === undefined || unit === undefined) return undefined;
  return Number(digits) * MS_PER_TIMEOUT_UNIT[unit]!;
}

export function invalidTimeoutText(header: string | undefined): string {
  return `invalid grpc-timeout: ${header ?? ""}`;
}

/** Returns the first value of a header that may be repeated. */
export function firstValue(header: string | string[] | undefined): string | undefined {
  return Array.isArray(header) ? header[0] : header;
}

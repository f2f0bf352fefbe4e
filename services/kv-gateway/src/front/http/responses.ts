import type { OutgoingHttpHeaders } from "node:http";
import { utf8 } from "@quorate/base";
import { sendJson, type HttpResponse } from "@quorate/http-server";
import type { GrpcStatus } from "@quorate/grpc";

/** The HTTP status for each gRPC code, by its number (grpc-gateway: runtime/errors.go). */
const HTTP_STATUS_BY_GRPC_CODE = [
  200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401,
] as const;

export function httpStatusOf({ code }: GrpcStatus): number {
  return HTTP_STATUS_BY_GRPC_CODE[code] ?? 500;
}

/**
 * Sends an error in the formats of all etcd versions: clients of 3.5 and earlier read `error`, later ones
 * `message` and `code`.
 */
export function sendError(
  response: HttpResponse,
  status: GrpcStatus,
  headers?: OutgoingHttpHeaders,
  httpStatus = httpStatusOf(status),
): void {
  const { code, message, retryMs } = status;
  const errorBody = { error: message, code, message, details: [] };
  const allHeaders = retryMs === undefined ? headers : { ...headers, "Retry-After": retryAfter(retryMs) };
  sendJson(response, httpStatus, utf8(JSON.stringify(errorBody)), allHeaders);
}

/** Returns the value of a `Retry-After` header, which has whole seconds. */
export function retryAfter(retryMs: number): string {
  return `${Math.ceil(retryMs / 1000)}`;
}

/** Sends the headers of a response whose length is not known yet. */
export function beginStream(response: HttpResponse, status: number): void {
  response.writeHead(status, { "Content-Type": "application/json" });
}

import { tokenOf } from "@quorate/tokens";
import type { HttpRequest } from "@quorate/service";
import { invalidTimeoutText, timeoutMsOf } from "@quorate/grpc";
import type { CallContext } from "../../call/api-method";
import { addressOf } from "../../call/client-origin";

/** The standard way to ask a server to refuse what it could ignore (RFC 7240, section 4.4). */
const STRICT = /(?:^|[,;])\s*handling\s*=\s*"?strict"?\s*(?:[,;]|$)/i;

type CallHead = Pick<HttpRequest, "headers" | "clientAddress" | "socket">;

/**
 * Reads the deadline, the token and the other options of a call. As in grpc-gateway, gRPC metadata has the prefix `Grpc-Metadata-`, and
 * the deadline is in `Grpc-Timeout`.
 *
 * @returns An error text if a header is malformed.
 */
export function contextOf({ headers, clientAddress, socket }: CallHead): CallContext | string {
  const timeout = single(headers["grpc-timeout"]);
  const timeoutMs = timeoutMsOf(timeout);
  if (timeoutMs === undefined) return invalidTimeoutText(timeout);
  const requireLeader = headers["grpc-metadata-hasleader"] === "true";
  const traceparent = single(headers["traceparent"] ?? headers["grpc-metadata-traceparent"]);
  const token = tokenOf(single(headers["grpc-metadata-token"]) ?? headers.authorization);
  const address = clientAddress ?? addressOf(socket ?? {});
  return {
    timeoutMs,
    requireLeader,
    client: { protocol: "http", address },
    ...(traceparent === undefined ? {} : { traceparent }),
    ...(token === undefined ? {} : { token }),
    ...(STRICT.test([headers["prefer"] ?? ""].flat().join()) ? { json: { strict: true } } : {}),
  };
}

function single(header: string | string[] | undefined): string | undefined {
  return Array.isArray(header) ? header[0] : header;
}

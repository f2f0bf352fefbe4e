import { compactLastChunk } from "@quorate/base";
import type { HttpRequest, HttpResponse } from "@quorate/http-server";
import {
  INITIAL_WINDOW_BYTES,
  type IncompleteRequest,
  type IncompleteRequests,
  type LargeRequest,
  type LargeRequests,
} from "@quorate/memory";
import { parseAuthorization } from "@quorate/tokens";
import { invalidTimeoutText, parseGrpcTimeoutMs, firstValue } from "@quorate/grpc";
import { hostOf, flowOfSender } from "@quorate/protocol";
import type { FailureListener } from "../../call/request-failure";
import type { CallMeters } from "../../middleware/metrics/call-meters";
import type { CallContext } from "../../call/api-method";
import { formatAddress, type ClientOrigin } from "../../call/client-origin";

/** The dependencies of all routes. */
export interface RouteDependencies {
  readonly failed: FailureListener;
  readonly meters: CallMeters;
  /** The largest body, or the largest JSON object of a stream. */
  readonly bodyBytesMax: number;
  /** The maximum size of a request after its conversion from JSON to protobuf. */
  readonly messageBytesMax: number;
  /** The maximum number of entries in all lists of a request. See `parseJson`. */
  readonly entriesMax?: number;
  readonly incompleteRequests: IncompleteRequests;
  /** The queue in which large request bodies wait for memory. Unset if they needn't wait. */
  readonly largeRequests?: LargeRequests | undefined;
}

/**
 * Matches `Prefer: handling=strict`, the standard way to ask a server to refuse what it could ignore (RFC
 * 7240, section 4.4).
 */
const PREFER_STRICT = /(?:^|[,;])\s*handling\s*=\s*"?strict"?\s*(?:[,;]|$)/i;

/** The options that a route applies to all of its calls. */
export interface RouteOptions {
  /** True: each request is read as if it had `Prefer: handling=strict`. */
  readonly isStrict?: boolean | undefined;
  /** The largest response that the caller can receive. See `CallContext`. */
  readonly responseBytesMax?: number;
}

type RequestHead = Pick<HttpRequest, "headers" | "clientAddress" | "socket">;

/**
 * Reads the deadline, the token and the other options of a call. As in grpc-gateway, gRPC metadata has the
 * prefix `Grpc-Metadata-`, and the deadline is in `Grpc-Timeout`.
 *
 * @returns An error text if a header is malformed.
 */
export function parseHttpContext(
  head: RequestHead,
  { isStrict, responseBytesMax }: RouteOptions = {},
): CallContext | string {
  const { headers } = head;
  const timeout = firstValue(headers["grpc-timeout"]);
  const timeoutMs = parseGrpcTimeoutMs(timeout);
  if (timeoutMs === undefined) return invalidTimeoutText(timeout);
  const requireLeader = headers["grpc-metadata-hasleader"] === "true";
  const traceparent = firstValue(headers["traceparent"] ?? headers["grpc-metadata-traceparent"]);
  const token = parseAuthorization(firstValue(headers["grpc-metadata-token"]) ?? headers.authorization);
  const client: ClientOrigin = { protocol: "http", address: clientAddressOf(head) };
  const preferHeader = headers["prefer"];
  const prefersStrict = preferHeader !== undefined && PREFER_STRICT.test(String(preferHeader));
  const jsonOptions = isStrict === true || prefersStrict ? { strict: true } : undefined;
  return { timeoutMs, requireLeader, responseBytesMax, client, traceparent, token, json: jsonOptions };
}

export function clientAddressOf({ clientAddress, socket }: RequestHead): string {
  return clientAddress ?? formatAddress(socket ?? {});
}

/**
 * A request's body, or the reason why there is none:
 * - "too-large": the body exceeds the size limit.
 * - "too-late": it did not arrive in time.
 * - "too-many": too many bodies are incomplete.
 * - "gone": the client has disconnected.
 */
export type BodyResult = Uint8Array | "too-large" | "too-late" | "too-many" | "gone";

/**
 * A body that is too large is still read and discarded, up to this multiple of the size limit. Some clients
 * read nothing until they have sent their whole body, and would otherwise miss the error response. If a
 * client sends even more, its connection is closed.
 */
const OVERSIZED_BODY_DISCARD_FACTOR = 4;

/**
 * Makes a request with a large body wait, unread in its socket, until the queue for large requests grants it
 * memory. The request keeps that memory until its response is sent.
 */
export function awaitAdmission(
  request: HttpRequest,
  response: HttpResponse,
  { largeRequests, bodyBytesMax }: RouteDependencies,
  onSettled: (isAdmitted: boolean) => void,
): void {
  // An HTTP/2 request (which has no `socket`) never waits, because pausing its stream would block the whole
  // connection.
  const announcedBodyBytes = request.socket === undefined ? 0 : Number(request.headers["content-length"]);
  if (
    largeRequests === undefined ||
    !(announcedBodyBytes > INITIAL_WINDOW_BYTES && announcedBodyBytes <= bodyBytesMax)
  )
    return onSettled(true);
  const settle = (isAdmitted: boolean): void => {
    onSettled(isAdmitted);
    request.resume();
  };
  const largeRequest: LargeRequest = {
    get isIncomplete() {
      return !request.complete;
    },
    admit: () => settle(true),
    giveUp: () => settle(false),
  };
  request.pause();
  response.on("close", () => largeRequests.release(largeRequest));
  largeRequests.enqueue(
    largeRequest,
    announcedBodyBytes,
    flowOfSender({ address: formatAddress(request.socket ?? {}) }),
  );
}

/**
 * Reads a complete body. `done` is called once.
 *
 * @param incompleteRequests Limits the bodies that have arrived in part.
 */
export function readBody(
  request: HttpRequest,
  bytesMax: number,
  incompleteRequests: IncompleteRequests,
  done: (result: BodyResult) => void,
): void {
  const chunks: Buffer[] = [];
  let receivedBytes = 0;
  let isReading = true;
  const finish = (result: BodyResult): void => {
    if (!isReading) return;
    isReading = false;
    incompleteRequests.release(incompleteRequest);
    done(result);
    chunks.length = 0;
  };
  const incompleteRequest: IncompleteRequest = { host: hostOf(clientAddressOf(request)), giveUp: finish };
  // Over HTTP/1, a body is complete when it reaches its Content-Length. Over HTTP/2 (no `socket`), the body
  // stays open until the client ends the stream, so the header is ignored.
  const contentLength = request.socket === undefined ? NaN : Number(request.headers["content-length"]);
  request.on("data", (chunk: Buffer) => {
    receivedBytes += chunk.length;
    if (receivedBytes > bytesMax) chunks.length = 0;
    else if (isReading) {
      compactLastChunk(chunks);
      chunks.push(chunk);
      if (receivedBytes !== contentLength) incompleteRequests.track(incompleteRequest, receivedBytes);
    }
    if (receivedBytes > OVERSIZED_BODY_DISCARD_FACTOR * bytesMax) request.destroy();
  });
  request.on("end", () => finish(receivedBytes > bytesMax ? "too-large" : joinChunks(chunks)));
  request.on("close", () => finish("gone"));
  // The body's timeout starts when the headers end. Wait one tick first: most bodies arrive together with
  // their headers, and then need no timer.
  process.nextTick(() => {
    if (isReading && receivedBytes !== contentLength)
      incompleteRequests.track(incompleteRequest, receivedBytes > bytesMax ? 0 : receivedBytes);
  });
}

function joinChunks(chunks: readonly Buffer[]): Uint8Array {
  return chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
}

import { failureHeaders } from "@quorate/grpc";
import { sendJson, type HttpHandler, type HttpResponse } from "@quorate/http-server";
import { RETRY_AFTER_MS } from "@quorate/memory";
import { rpcSchemaOf, findOperation } from "@quorate/protocol";
import { type ApiMethod, withSizeLimit, fail } from "../../call/api-method";
import { jsonMethod } from "../../call/json-method";
import type { ChunkedJson } from "../../call/chunked-json";
import {
  toFailureIdentity,
  definiteFailure,
  toClientStatus,
  tooManyRequests,
  type FailureListener,
} from "../../call/request-failure";
import type { CallOutcome } from "../../call/routed-call";
import { metered } from "../../middleware/metrics/call-meters";
import { sendError, beginStream } from "./responses";
import {
  awaitAdmission,
  parseHttpContext,
  readBody,
  type RouteDependencies,
  type RouteOptions,
} from "./request";

/**
 * Serves one unary method as a `POST` route with a JSON body. The `Content-Type` header is ignored, because
 * command-line tools send various values.
 *
 * @param rpcName The full name of the method, such as `etcdserverpb.KV/Range`
 */
export function unaryRoute(rpcName: string, method: ApiMethod, dependencies: RouteDependencies): HttpHandler {
  const { failed, meters, bodyBytesMax, messageBytesMax, entriesMax, incompleteRequests } = dependencies;
  const messages = { ...rpcSchemaOf(rpcName), entriesMax, acceptsChunks: true };
  const meteredMethod = metered(
    jsonMethod(withSizeLimit(method, messageBytesMax), messages),
    meters.forRpc(rpcName),
  );
  const tooLargeMessage = `http: request body larger than max (${bodyBytesMax} bytes)`;
  const rejectTooLarge = metered(
    (_request, _context, done) => fail(done, "message-too-large", tooLargeMessage),
    meters.forRpc(rpcName),
  );
  const routeOptions: RouteOptions = {
    isStrict: findOperation(rpcName)?.isStrict,
    responseBytesMax: Infinity,
  };
  const serve: HttpHandler = (request, response) => {
    const contextOrError = parseHttpContext(request, routeOptions);
    readBody(request, bodyBytesMax, incompleteRequests, (body) => {
      const done = (outcome: CallOutcome): void => sendOutcome(response, rpcName, outcome, failed);
      if (body === "gone") return;
      if (body === "too-late") return sendRequestTimeout(response);
      if (body === "too-many") return fail(done, "too-many-requests");
      if (typeof contextOrError === "string") return fail(done, "malformed", contextOrError);
      if (body === "too-large") return void rejectTooLarge(new Uint8Array(0), contextOrError, done);
      const pendingCall = meteredMethod(body, contextOrError, done);
      if (pendingCall === undefined) return;
      response.on("close", () => {
        if (!response.writableEnded) pendingCall.abandon();
      });
    });
  };
  if (findOperation(rpcName)?.large !== "request") return serve;
  return (request, response) =>
    awaitAdmission(request, response, dependencies, (isAdmitted) => {
      if (isAdmitted) void serve(request, response);
      else
        sendOutcome(response, rpcName, { kind: "failed", failure: tooManyRequests(RETRY_AFTER_MS) }, failed);
    });
}

function sendOutcome(
  response: HttpResponse,
  rpcName: string,
  outcome: CallOutcome,
  onFailure: FailureListener,
): void {
  if (outcome.kind === "ok" && outcome.json !== undefined) return sendChunkedJson(response, outcome.json);
  if (outcome.kind === "ok") return sendJson(response, 200, outcome.bytes);
  const status = toClientStatus(outcome.failure);
  onFailure(rpcName, status, outcome.failure.unknownOutcome, outcome.failure.traceparent);
  sendError(response, status, {
    ...failureHeaders(toFailureIdentity(outcome.failure)),
    ...(outcome.failure.unknownOutcome && { "Quorate-Outcome": "unknown" }),
  });
}

/**
 * Produces and sends a long JSON text as fast as the client reads it. Other work gets a turn of the event
 * loop after each chunk.
 */
function sendChunkedJson(response: HttpResponse, json: ChunkedJson): void {
  response.on("close", () => json.close());
  beginStream(response, 200);
  const sendNextChunk = (): void => {
    if (response.destroyed) return;
    const chunk = json.next();
    if (chunk === "unreadable") response.destroy();
    else if (chunk === undefined) response.end();
    else if (response.write(chunk)) setImmediate(sendNextChunk);
    else response.once("drain", sendNextChunk);
  };
  sendNextChunk();
}

/**
 * Responds with 408 and closes the connection. The rest of the body may still arrive, so the connection can't
 * be reused for another request.
 */
function sendRequestTimeout(response: HttpResponse): void {
  const status = toClientStatus(
    definiteFailure("malformed", "http: the request body did not arrive in time"),
  );
  sendError(response, status, { Connection: "close" }, 408);
}

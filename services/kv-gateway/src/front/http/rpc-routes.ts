import { createGetRouter, requestPath, type HttpHandler, type HttpResponse } from "@quorate/http-server";
import { GrpcCode } from "@quorate/grpc";
import { declaredRpcs, type DeclaredRpc, findOperation } from "@quorate/protocol";
import { definiteFailure } from "../../call/request-failure";
import type { ApiMethods } from "../../operations/methods";
import { sendError, httpStatusOf } from "./responses";
import type { RouteDependencies } from "./request";
import { streamRoute, type OpenStreams } from "./stream-route";
import { unaryRoute } from "./unary-route";

/** The HTTP handlers of the JSON API by path, and a way to end the streams that they serve. */
export interface RpcRoutes {
  readonly handlers: ReadonlyMap<string, HttpHandler>;
  /** Ends all HTTP streams with the error "stopped", for a shutdown. */
  stop(): void;
}

/**
 * Creates a handler for every HTTP path that the proto files declare. A test makes sure that every declared
 * operation has an implementation.
 */
export function rpcRoutes({ unary, streams }: ApiMethods, dependencies: RouteDependencies): RpcRoutes {
  const openStreams: OpenStreams = new Set();
  const createHandler = ({ name }: DeclaredRpc): HttpHandler => {
    const unaryMethod = unary[name];
    if (unaryMethod !== undefined) return unaryRoute(name, unaryMethod, dependencies);
    return streamRoute(name, streams[name]!, openStreams, dependencies);
  };
  const httpRpcs = declaredRpcs().filter(({ httpPaths }) => httpPaths.length > 0);
  return {
    handlers: new Map(
      httpRpcs.flatMap((rpc) => {
        const handler = findOperation(rpc.name)?.waitsForOthers
          ? abortOnHalfClose(createHandler(rpc))
          : createHandler(rpc);
        return rpc.httpPaths.map((path) => [path, handler] as const);
      }),
    ),
    stop: () => {
      for (const stream of [...openStreams]) stream.abort(definiteFailure("stopped"));
    },
  };
}

/** Wraps a handler so that a client which half-closes its connection counts as disconnected at once. */
function abortOnHalfClose(handler: HttpHandler): HttpHandler {
  return (request, response) => {
    const { socket } = request;
    const abort = (): void => void response.destroy();
    socket?.once("end", abort);
    response.on("close", () => void socket?.off("end", abort));
    handler(request, response);
  };
}

/**
 * Serves etcd's JSON paths and the monitoring endpoints, over every version of HTTP.
 *
 * @param rpcHandlers The JSON paths, for `POST`.
 * @param monitoringHandlers The monitoring endpoints by path, for `GET`.
 */
export function apiHandler(
  rpcHandlers: ReadonlyMap<string, HttpHandler>,
  monitoringHandlers: ReadonlyMap<string, HttpHandler>,
): HttpHandler {
  const serveMonitoring = createGetRouter(monitoringHandlers);
  return (request, response) => {
    const path = normalizePath(requestPath(request));
    if (!path.startsWith("/v3/") || request.method === "OPTIONS") return serveMonitoring(request, response);
    const rpcHandler = rpcHandlers.get(path);
    if (rpcHandler === undefined) {
      const status = { code: GrpcCode.NOT_FOUND, message: "Not Found" };
      sendError(response, status, {}, httpStatusOf(status));
    } else if (request.method === "POST") rpcHandler(request, response);
    else sendMethodNotAllowed(response);
  };
}

/** Rewrites `/v3beta/`, the prefix of etcd 3.3, to `/v3/`. */
function normalizePath(path: string): string {
  return path.startsWith("/v3beta/") ? `/v3/${path.slice("/v3beta/".length)}` : path;
}

/**
 * Responds with the status 405, as etcd 3.5 and earlier do. The body is the one that later etcd versions send
 * with their status 501.
 */
function sendMethodNotAllowed(response: HttpResponse): void {
  const status = { code: GrpcCode.UNIMPLEMENTED, message: "Method Not Allowed" };
  sendError(response, status, { Allow: "POST" }, 405);
}

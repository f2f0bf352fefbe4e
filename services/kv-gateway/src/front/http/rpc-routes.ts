import { createGetRouter, requestPath, type HttpHandler, type HttpResponse } from "@quorate/http-server";
import { GrpcCode } from "@quorate/grpc";
import { declaredRpcs, type DeclaredRpc, findOperation } from "@quorate/protocol";
import { definiteFailure } from "../../call/request-failure";
import type { ApiMethods } from "../../operations/methods";
import { sendError, httpStatusOf } from "./responses";
import type { RouteDependencies } from "./request";
import { streamRoute, type OpenStreams } from "./stream-route";
import { unaryRoute } from "./unary-route";

/** The handlers by path, and the streams that run in them. */
export interface RpcRoutes {
  readonly handlers: ReadonlyMap<string, HttpHandler>;
  /** Ends all streams with the error of a server that stops. */
  stop(): void;
}

/**
 * Makes a handler for every path in the proto files. A spec makes sure that each of their operations has a
 * method.
 */
export function rpcRoutes({ unary, streams }: ApiMethods, dependencies: RouteDependencies): RpcRoutes {
  const openStreams: OpenStreams = new Set();
  const createHandler = ({ name }: DeclaredRpc): HttpHandler => {
    const call = unary[name];
    if (call !== undefined) return unaryRoute(name, call, dependencies);
    return streamRoute(name, streams[name]!, openStreams, dependencies);
  };
  const served = declaredRpcs().filter(({ httpPaths }) => httpPaths.length > 0);
  return {
    handlers: new Map(
      served.flatMap((rpc) => {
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
 * @param rpcs The JSON paths, for `POST`.
 * @param pages The monitoring endpoints by path, for `GET`.
 */
export function apiHandler(
  rpcs: ReadonlyMap<string, HttpHandler>,
  pages: ReadonlyMap<string, HttpHandler>,
): HttpHandler {
  const servePage = createGetRouter(pages);
  return (request, response) => {
    const path = normalizePath(requestPath(request));
    if (!path.startsWith("/v3/") || request.method === "OPTIONS") return servePage(request, response);
    const rpc = rpcs.get(path);
    if (rpc === undefined) {
      const status = { code: GrpcCode.NOT_FOUND, message: "Not Found" };
      sendError(response, status, {}, httpStatusOf(status));
    } else if (request.method === "POST") rpc(request, response);
    else sendMethodNotAllowed(response);
  };
}

/** Rewrites `/v3beta/`, the prefix of etcd 3.3, to `/v3/`. */
function normalizePath(path: string): string {
  return path.startsWith("/v3beta/") ? `/v3/${path.slice("/v3beta/".length)}` : path;
}

/** Responds with 405, as etcd up to 3.5 does, but with the body of later versions, which respond with 501. */
function sendMethodNotAllowed(response: HttpResponse): void {
  const status = { code: GrpcCode.UNIMPLEMENTED, message: "Method Not Allowed" };
  sendError(response, status, { Allow: "POST" }, 405);
}

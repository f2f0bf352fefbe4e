import { pageHandler, pathOf, type HttpHandler, type HttpResponse } from "@quorate/http-server";
import { GrpcCode } from "@quorate/grpc";
import { declaredRpcs, type DeclaredRpc, operationNamed } from "@quorate/protocol";
import { definite } from "../../call/request-failure";
import type { ApiMethods } from "../../operations/methods";
import { answerError, httpStatusOf } from "./answer";
import type { RouteDependencies } from "./request";
import { streamRoute, type OpenStreams } from "./stream-route";
import { unaryRoute } from "./unary-route";

/** The handlers by path, and the streams that run in them. */
export interface RpcRoutes {
  readonly handlers: ReadonlyMap<string, HttpHandler>;
  /** Ends all streams with the error of a server that stops. */
  stop(): void;
}

/** Makes a handler for every path in the proto files. A spec makes sure that each of their operations has a method. */
export function rpcRoutes({ unary, streams }: ApiMethods, dependencies: RouteDependencies): RpcRoutes {
  const openStreams: OpenStreams = new Set();
  const handlerOf = ({ name }: DeclaredRpc): HttpHandler => {
    const call = unary[name];
    if (call !== undefined) return unaryRoute(name, call, dependencies);
    return streamRoute(name, streams[name]!, openStreams, dependencies);
  };
  const served = declaredRpcs().filter(({ httpPaths }) => httpPaths.length > 0);
  return {
    handlers: new Map(
      served.flatMap((rpc) => {
        const handler = operationNamed(rpc.name)?.waitsForOthers
          ? whileClientSends(handlerOf(rpc))
          : handlerOf(rpc);
        return rpc.httpPaths.map((path) => [path, handler] as const);
      }),
    ),
    stop: () => {
      for (const stream of [...openStreams]) stream.abort(definite("stopped"));
    },
  };
}

/** Takes a client that closes its side of the connection for gone at once. */
function whileClientSends(handler: HttpHandler): HttpHandler {
  return (request, response) => {
    const { socket } = request;
    const breakOff = (): void => void response.destroy();
    socket?.once("end", breakOff);
    response.on("close", () => void socket?.off("end", breakOff));
    handler(request, response);
  };
}

/**
 * Serves etcd's JSON paths and the pages, over every version of HTTP.
 *
 * @param rpcs The JSON paths, for `POST`.
 * @param pages The pages by path, for `GET`.
 */
export function apiHandler(
  rpcs: ReadonlyMap<string, HttpHandler>,
  pages: ReadonlyMap<string, HttpHandler>,
): HttpHandler {
  const answerPage = pageHandler(pages);
  return (request, response) => {
    const path = currentPath(pathOf(request));
    if (!path.startsWith("/v3/") || request.method === "OPTIONS") return answerPage(request, response);
    const rpc = rpcs.get(path);
    if (rpc === undefined) {
      const status = { code: GrpcCode.NOT_FOUND, message: "Not Found" };
      answerError(response, status, {}, httpStatusOf(status));
    } else if (request.method === "POST") rpc(request, response);
    else answerWrongMethod(response);
  };
}

/** `/v3beta/` is the name that `/v3/` had in etcd 3.3. */
function currentPath(path: string): string {
  return path.startsWith("/v3beta/") ? `/v3/${path.slice("/v3beta/".length)}` : path;
}

/** Answers 405, as etcd up to 3.5 does, but with the body of later versions, which answer 501. */
function answerWrongMethod(response: HttpResponse): void {
  const status = { code: GrpcCode.UNIMPLEMENTED, message: "Method Not Allowed" };
  answerError(response, status, { Allow: "POST" }, 405);
}

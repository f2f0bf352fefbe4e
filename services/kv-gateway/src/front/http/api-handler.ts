import { pageHandler, pathOf, type HttpHandler, type HttpResponse } from "@quorate/service";
import { GrpcCode } from "@quorate/grpc";
import { answerError, httpStatusOf } from "./answer";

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

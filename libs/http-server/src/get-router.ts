import { sendPlainText, type HttpHandler } from "./http-exchange";

/**
 * Returns a handler that routes `GET` and `HEAD` requests by their path. As in etcd, `OPTIONS` succeeds for
 * every path, for the CORS preflight requests of browsers.
 */
export function createGetRouter(routes: ReadonlyMap<string, HttpHandler>): HttpHandler {
  return (request, response) => {
    const { method } = request;
    if (method === "OPTIONS") return sendPlainText(response, 200, "");
    const handler = routes.get(requestPath(request));
    if (handler === undefined) return sendPlainText(response, 404, "404 page not found\n");
    if (method === "GET" || method === "HEAD") return handler(request, response);
    // etcd's `Allow` header names only GET.
    sendPlainText(response, 405, "Method Not Allowed\n", { Allow: "GET" });
  };
}

/**
 * Returns the path of a request without the query. The request target may be an absolute URL (RFC 9112,
 * section 3.2.2). Percent escapes are decoded and repeated slashes are collapsed, because clients that
 * concatenate URLs may request `//health`.
 */
export function requestPath({ url = "" }: { readonly url?: string | undefined }): string {
  const queryStart = url.indexOf("?");
  const target = queryStart < 0 ? url : url.slice(0, queryStart);
  const path = target.startsWith("/") ? target : target.replace(/^[a-z]+:\/\/[^/]*/i, "");
  if (!path.includes("%") && !path.includes("//")) return path;
  try {
    return decodeURIComponent(path).replace(/\/{2,}/g, "/");
  } catch {
    return path; // an invalid escape, so no route will match
  }
}

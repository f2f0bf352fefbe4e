import { answerText, type HttpHandler } from "./http-exchange";

/** Serves pages by path, for `GET` and `HEAD`. `OPTIONS` is answered for every path, as in etcd, because browsers ask before they send. */
export function pageHandler(pages: ReadonlyMap<string, HttpHandler>): HttpHandler {
  return (request, response) => {
    const { method } = request;
    if (method === "OPTIONS") return answerText(response, 200, "");
    const page = pages.get(pathOf(request));
    if (page === undefined) return answerText(response, 404, "404 page not found\n");
    if (method === "GET" || method === "HEAD") return page(request, response);
    answerText(response, 405, "Method Not Allowed\n", { Allow: "GET" }); // etcd names only this one
  };
}

/**
 * Returns the path of a request without the query. The target may be a whole URL (RFC 9112, section 3.2.2). Escapes and repeated slashes
 * are resolved, since clients that join URLs make `//health`.
 */
export function pathOf({ url = "" }: { readonly url?: string | undefined }): string {
  const query = url.indexOf("?");
  const target = query < 0 ? url : url.slice(0, query);
  const path = target.startsWith("/") ? target : target.replace(/^[a-z]+:\/\/[^/]*/i, "");
  if (!path.includes("%") && !path.includes("//")) return path;
  try {
    return decodeURIComponent(path).replace(/\/{2,}/g, "/");
  } catch {
    return path; // a broken escape: no page has this path
  }
}

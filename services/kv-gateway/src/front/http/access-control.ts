import { answerText, type HttpRequest, type HttpResponse } from "@quorate/service";

/** Answers a request. @param isEncrypted Whether its connection uses TLS. */
export type ConnectionHandler = (request: HttpRequest, response: HttpResponse, isEncrypted: boolean) => void;

export interface AccessOptions {
  /** Origins whose web pages may send requests and read the answers. `*`: all. */
  readonly corsOrigins: readonly string[];
  /** Hosts that requests without TLS may be addressed to. `*`: all. */
  readonly hostWhitelist: readonly string[];
}

/** These change nothing. */
const SAFE_METHODS: ReadonlySet<string | undefined> = new Set(["GET", "HEAD", "OPTIONS"]);

/**
 * Applies etcd's `--cors` and `--host-whitelist`. The second protects against DNS rebinding: a web page gives its own host name the address
 * of this server, and the browser takes the server for a part of that page.
 */
export function accessControl(
  { corsOrigins, hostWhitelist }: AccessOptions,
  handler: ConnectionHandler,
): ConnectionHandler {
  const isEveryHost = hostWhitelist.includes("*");
  const isEveryOrigin = corsOrigins.includes("*");
  if (isEveryHost && isEveryOrigin) return handler;
  return (request, response, isEncrypted) => {
    if (!isEveryOrigin) allowOrigin(response, corsOrigins, request.headers.origin);
    if (!isEveryOrigin && isFromOtherSite(request, corsOrigins, isEncrypted))
      return answerText(response, 403, "Web pages of this origin may not send requests. Add it to --cors.\n");
    const host = hostOf(request);
    if (isEveryHost || isEncrypted || hostWhitelist.includes(host))
      return handler(request, response, isEncrypted);
    answerText(
      response,
      421,
      `The host ${JSON.stringify(host)} of this request is unknown. Use https, or add it to --host-whitelist.\n`,
    );
  };
}

/**
 * A browser sends a POST with `text/plain` to any site without asking first, and only hides the answer. It always names the page's origin.
 * The page of this server is no other site, also behind a proxy that changes the host.
 */
function isFromOtherSite(request: HttpRequest, allowed: readonly string[], isEncrypted: boolean): boolean {
  const { method, headers } = request;
  const { origin } = headers;
  if (origin === undefined || allowed.includes(origin) || SAFE_METHODS.has(method)) return false;
  const site = headers["sec-fetch-site"];
  if (site !== undefined) return site !== "same-origin";
  return origin !== `${isEncrypted ? "https" : "http"}://${authorityOf(request)}`;
}

/** Replaces the header that allows every origin, which all answers have. */
function allowOrigin(response: HttpResponse, allowed: readonly string[], origin: string | undefined): void {
  const writeHead = response.writeHead.bind(response);
  response.writeHead = (status, headers) => {
    const others = Object.entries(headers).filter(([name]) => !name.startsWith("Access-Control-"));
    if (origin === undefined || !allowed.includes(origin))
      return writeHead(status, Object.fromEntries(others));
    return writeHead(status, { ...headers, "Access-Control-Allow-Origin": origin });
  };
}

/** Returns the host without its port. */
function hostOf(request: HttpRequest): string {
  return authorityOf(request)
    .replace(/:\d*$/, "")
    .replace(/^\[(.*)\]$/, "$1");
}

function authorityOf({ headers }: HttpRequest): string {
  return headers.host ?? String(headers[":authority"] ?? "");
}

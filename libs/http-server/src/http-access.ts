/**
 * Protects an HTTP port against cross-site requests. A browser lets any web page send a POST to any address,
 * even to `localhost` and with the user's client certificate. The browser only hides the response from the
 * page. There are two defences:
 *
 * - The browser names the page in `Origin`. That origin must be this server, or be listed in `--cors`.
 * - With DNS rebinding, a page points its own host name at this server, and so has the same origin. But then
 *   the `Host` header has a name that this server doesn't know. With TLS the browser detects the attack
 *   itself, because the certificate is for another name.
 *
 * Programs other than browsers send no `Origin`, and may use any name for this server.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http";
import { isIP } from "node:net";
import { sendPlainText, type HttpRequest, type HttpResponse } from "./http-exchange";

/**
 * Handles a request.
 *
 * @param isEncrypted Whether the request's connection uses TLS.
 */
export type ConnectionHandler = (request: HttpRequest, response: HttpResponse, isEncrypted: boolean) => void;

export interface AccessOptions {
  /** Other origins whose web pages may send requests and read the responses. `*` allows all origins. */
  readonly corsOrigins?: readonly string[] | undefined;
  /**
   * etcd's `--host-whitelist`: the only `Host` values that a request without TLS may have. `*` allows all
   * hosts.
   */
  readonly hostWhitelist?: readonly string[] | undefined;
  /**
   * The URLs that this server listens on or advertises. If there is no host whitelist, browsers may use the
   * host names of these URLs.
   */
  readonly ownUrls: readonly string[];
  /**
   * True if this server has no flags for CORS or for advertised host names. Error messages then don't suggest
   * those flags.
   */
  readonly lacksAccessFlags?: boolean;
}

/**
 * Matches the paths of health probes. Probes are exempt from the `Host` check, which is safe because they
 * reveal no keys. The exemption is needed because uptime monitors and PowerShell look like browsers, and use
 * any host name.
 */
const PROBE_PATH_PATTERN = /^\/(?:health|(?:livez|readyz)(?:\/[\w-]+)?)(?:\?|$)/;

const CORS_HEADERS: OutgoingHttpHeaders = {
  "Access-Control-Allow-Methods": "POST, GET, OPTIONS, PUT, DELETE",
  "Access-Control-Allow-Headers": "accept, content-type, authorization",
};

/** Decides which requests an HTTP port serves. */
export class HttpAccess {
  readonly #corsOrigins: ReadonlySet<string>;
  readonly #hostWhitelist: ReadonlySet<string> | undefined;
  readonly #knownHostNames: ReadonlySet<string>;
  readonly #lacksAccessFlags: boolean;

  constructor({ corsOrigins = [], hostWhitelist, ownUrls, lacksAccessFlags = false }: AccessOptions) {
    this.#lacksAccessFlags = lacksAccessFlags;
    this.#corsOrigins = new Set(corsOrigins.map((origin) => origin.toLowerCase().replace(/\/$/, "")));
    this.#hostWhitelist = hostWhitelist && new Set(hostWhitelist.map((host) => host.toLowerCase()));
    // The host names in `--cors` count as names of this server. A reverse proxy may serve the web UI under
    // such a name, and forward it in the `Host` header. Pages from those origins are trusted anyway.
    const authorities = [...ownUrls, ...corsOrigins].map((url) => url.split("/")[2] ?? "");
    this.#knownHostNames = new Set(authorities.map(withoutPort));
  }

  /**
   * Wraps a handler: refuses the requests that this port doesn't serve, and adds CORS headers to the other
   * responses.
   */
  guard(handler: ConnectionHandler): ConnectionHandler {
    return (request, response, isEncrypted) => {
      const refusal = this.findRefusal(request, isEncrypted);
      if (refusal !== undefined) return sendPlainText(response, refusal.status, `${refusal.text}\n`);
      const { origin } = request.headers;
      if (this.#corsOrigins.has("*"))
        addHeaders(response, { ...CORS_HEADERS, "Access-Control-Allow-Origin": "*" });
      else if (origin !== undefined && this.#corsOrigins.has(origin))
        addHeaders(response, { ...CORS_HEADERS, "Access-Control-Allow-Origin": origin, Vary: "Origin" });
      handler(request, response, isEncrypted);
    };
  }

  /** Returns the status and text with which to refuse a request, or `undefined` if it may be served. */
  findRefusal(
    request: Pick<HttpRequest, "method" | "url" | "headers">,
    isEncrypted: boolean,
  ): { readonly status: number; readonly text: string } | undefined {
    const { headers } = request;
    if (!this.#allowsOrigin(headers, isEncrypted))
      return {
        status: 403,
        text: `Web pages of this origin may not send requests.${this.#lacksAccessFlags ? "" : " Add it to --cors."}`,
      };
    const needsKnownHost =
      this.#hostWhitelist !== undefined ||
      (isFromBrowser(request) && !PROBE_PATH_PATTERN.test(request.url ?? ""));
    if (isEncrypted || !needsKnownHost) return undefined;
    const host = withoutPort(authorityOf(headers));
    if (this.#allowsHost(host)) return undefined;
    return {
      status: 421,
      text: `The host ${JSON.stringify(host)} of this request is unknown. ${this.#adviceForUnknownHost()}.`,
    };
  }

  #adviceForUnknownHost(): string {
    if (this.#hostWhitelist !== undefined) return "Use https, or add it to --host-whitelist";
    if (this.#lacksAccessFlags) return "Use https or an IP address";
    return "Use https, an IP address or an advertised name, or add this origin to --cors";
  }

  #allowsOrigin(headers: IncomingHttpHeaders, isEncrypted: boolean): boolean {
    const { origin, "sec-fetch-site": fetchSite } = headers;
    if (origin === undefined || this.#corsOrigins.has("*") || this.#corsOrigins.has(origin)) return true;
    // Prefer the browser's `Sec-Fetch-Site` header, because it stays correct behind a proxy that changes the
    // scheme or the host.
    if (fetchSite !== undefined) return fetchSite === "same-origin";
    return origin === `${isEncrypted ? "https" : "http"}://${authorityOf(headers).toLowerCase()}`;
  }

  #allowsHost(host: string): boolean {
    if (this.#hostWhitelist !== undefined)
      return this.#hostWhitelist.has("*") || this.#hostWhitelist.has(host);
    // Subdomains of `localhost` are safe from DNS rebinding, because browsers resolve them without DNS.
    const isLocal = host === "localhost" || host.endsWith(".localhost");
    return isLocal || isIP(host) !== 0 || (host !== "" && this.#knownHostNames.has(host));
  }
}

/**
 * Guesses from the headers whether a browser has sent the request.
 *
 * A browser sends `Origin` in every request except a same-origin GET or HEAD. It sends `Sec-Fetch-*` only
 * with TLS or to `localhost`. Some browsers let a page replace `User-Agent`, but no browser lets a page
 * remove `Accept-Language`. Node's `fetch` sends `Accept-Language` too, but can be told apart by its
 * `Sec-Fetch-Mode`.
 */
function isFromBrowser({ method, headers }: Pick<HttpRequest, "method" | "headers">): boolean {
  if (headers.origin !== undefined || headers["sec-fetch-site"] !== undefined) return true;
  if (method !== "GET" && method !== "HEAD") return false;
  return (
    headers["user-agent"]?.startsWith("Mozilla/") === true ||
    (headers["accept-language"] !== undefined && headers["sec-fetch-mode"] === undefined)
  );
}

function addHeaders(response: HttpResponse, extraHeaders: OutgoingHttpHeaders): void {
  const writeHead = response.writeHead.bind(response);
  response.writeHead = (status, headers) => writeHead(status, { ...extraHeaders, ...headers });
}

/** Returns the host without its port. */
function withoutPort(authority: string): string {
  return authority
    .toLowerCase()
    .replace(/:\d*$/, "")
    .replace(/^\[(.*)\]$/, "$1");
}

function authorityOf(headers: IncomingHttpHeaders): string {
  return headers.host ?? String(headers[":authority"] ?? "");
}

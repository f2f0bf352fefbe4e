import { createHash } from "node:crypto";
import { utf8 } from "@quorate/base";
import { sendResponse, requestPath, type HttpHandler, type HttpRequest } from "@quorate/http-server";
import type { WebUiCode } from "./web-ui-code";

const DECODER_SCRIPT_PATH = "/web-ui-decoder.js";

/**
 * Serves the web UI to browsers at `/`, and the UI's decoder script. All other requests go to `fallback`, so
 * a non-browser client gets a 404 at `/`, as in etcd.
 *
 * @param loadWebUi Loads the UI's code. It is called at the first browser request, because most members never
 *   get such a request.
 */
export function serveWebUi(loadWebUi: () => WebUiCode | undefined, fallback: HttpHandler): HttpHandler {
  let webUiHandler: HttpHandler | undefined;
  return (request, response) => {
    if (!isWebUiRequest(request)) return fallback(request, response);
    try {
      const webUiCode = webUiHandler === undefined ? loadWebUi() : undefined;
      webUiHandler ??= webUiCode && createWebUiHandler(webUiCode);
    } catch {
      // A failure to read the web UI's files must not crash the process.
      return sendResponse(response, 503, "text/plain", utf8("The code of the web UI can't be loaded.\n"));
    }
    return (webUiHandler ?? fallback)(request, response);
  };
}

function createWebUiHandler({ script, style, decoder }: WebUiCode): HttpHandler {
  const html = utf8(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<link rel="icon" href="data:,">
<title>Quorate</title>
<style>${style}</style>
<body><noscript>This page needs JavaScript.</noscript><script>${script}</script></body>
</html>
`);
  // The Content Security Policy allows only the UI's two scripts, and forbids turning strings into HTML. So a
  // value from the store can't be executed as code.
  const contentSecurityPolicy = [
    "default-src 'none'",
    `script-src ${cspHash(script)} ${cspHash(decoder)}`,
    `style-src ${cspHash(style)}`,
    "connect-src 'self'",
    "img-src data:",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ];
  const headers = {
    "Content-Security-Policy": contentSecurityPolicy.join("; "),
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-cache",
    Vary: "Accept",
  };
  const decoderBytes = utf8(decoder);
  return (request, response) =>
    requestPath(request) === DECODER_SCRIPT_PATH
      ? sendResponse(response, 200, "text/javascript; charset=utf-8", decoderBytes, headers)
      : sendResponse(response, 200, "text/html; charset=utf-8", html, headers);
}

function isWebUiRequest(request: HttpRequest): boolean {
  const { method, headers } = request;
  if (method !== "GET" && method !== "HEAD") return false;
  const path = requestPath(request);
  return path === DECODER_SCRIPT_PATH || (path === "/" && /text\/html/i.test(headers.accept ?? ""));
}

function cspHash(code: string): string {
  return `'sha256-${createHash("sha256").update(code).digest("base64")}'`;
}

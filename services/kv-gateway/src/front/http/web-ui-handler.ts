import { createHash } from "node:crypto";
import { utf8 } from "@quorate/base";
import { sendResponse, requestPath, type HttpHandler, type HttpRequest } from "@quorate/http-server";
import type { WebUiCode } from "./web-ui-code";

const DECODER_PATH = "/web-ui-decoder.js";

/**
 * Serves the web UI to browsers at `/`, and its second script. All other requests go to `fallback`, so
 * programs get etcd's 404 there.
 *
 * @param load Called at the first request of a browser, since most members never get one.
 */
export function serveWebUi(load: () => WebUiCode | undefined, fallback: HttpHandler): HttpHandler {
  let webUi: HttpHandler | undefined;
  return (request, response) => {
    if (!isWebUiRequest(request)) return fallback(request, response);
    try {
      const code = webUi === undefined ? load() : undefined;
      webUi ??= code && createWebUiHandler(code);
    } catch {
      // A file that can't be read must not end the member.
      return sendResponse(response, 503, "text/plain", utf8("The code of the web UI can't be loaded.\n"));
    }
    return (webUi ?? fallback)(request, response);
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
  // The browser runs only these two scripts, and refuses to make markup of any string. So a stored value
  // can't become code.
  const policy = [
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
    "Content-Security-Policy": policy.join("; "),
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-cache",
    Vary: "Accept",
  };
  const decoderBytes = utf8(decoder);
  return (request, response) =>
    requestPath(request) === DECODER_PATH
      ? sendResponse(response, 200, "text/javascript; charset=utf-8", decoderBytes, headers)
      : sendResponse(response, 200, "text/html; charset=utf-8", html, headers);
}

function isWebUiRequest(request: HttpRequest): boolean {
  const { method, headers } = request;
  if (method !== "GET" && method !== "HEAD") return false;
  const path = requestPath(request);
  return path === DECODER_PATH || (path === "/" && /text\/html/i.test(headers.accept ?? ""));
}

function cspHash(code: string): string {
  return `'sha256-${createHash("sha256").update(code).digest("base64")}'`;
}

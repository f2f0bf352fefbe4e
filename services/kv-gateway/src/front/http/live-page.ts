import { createHash } from "node:crypto";
import { utf8 } from "@quorate/base";
import { answer, pathOf, type HttpHandler, type HttpRequest } from "@quorate/service";

/** The bundled code of libs/page. */
export interface PageCode {
  readonly script: string;
  readonly style: string;
}

/** infra/scripts/bundle-programs.mjs sets these. */
declare const PAGE_SCRIPT: string | undefined;
declare const PAGE_STYLE: string;

/** Returns `undefined` if this code runs without a bundle, as in specs. */
export function bundledPage(): PageCode | undefined {
  return typeof PAGE_SCRIPT === "undefined" ? undefined : { script: PAGE_SCRIPT, style: PAGE_STYLE };
}

/** Serves the page to browsers at `/`. All other requests go to `others`, so programs get etcd's 404 there. */
export function withLivePage({ script, style }: PageCode, others: HttpHandler): HttpHandler {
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
  // The browser runs only this script, and refuses to make markup of any string. So a stored value can't become code.
  const policy = [
    "default-src 'none'",
    `script-src ${hashOf(script)}`,
    `style-src ${hashOf(style)}`,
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
  return (request, response) => {
    if (wantsPage(request)) answer(response, 200, "text/html; charset=utf-8", html, headers);
    else others(request, response);
  };
}

function wantsPage(request: HttpRequest): boolean {
  const { method, headers } = request;
  return (
    (method === "GET" || method === "HEAD") &&
    pathOf(request) === "/" &&
    /text\/html/i.test(headers.accept ?? "")
  );
}

function hashOf(code: string): string {
  return `'sha256-${createHash("sha256").update(code).digest("base64")}'`;
}

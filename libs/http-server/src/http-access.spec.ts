import type { OutgoingHttpHeaders } from "node:http";
import { HttpAccess, type AccessOptions } from "./http-access";
import { sendPlainText, type HttpRequest, type HttpResponse } from "./http-exchange";

const BROWSER = { "user-agent": "Mozilla/5.0", "accept-language": "en" };

/** @returns The status and the allowed origin. */
function respond(
  options: Partial<AccessOptions>,
  headers: HttpRequest["headers"],
  method = "GET",
  isEncrypted = false,
): readonly unknown[] {
  let sent: readonly unknown[] = [];
  const response = {
    writeHead: (status: number, own: OutgoingHttpHeaders) => {
      sent = [status, own["Access-Control-Allow-Origin"]];
    },
    end: () => undefined,
  } as unknown as HttpResponse;
  const access = new HttpAccess({ ownUrls: ["http://Own:2379"], ...options });
  const handler = access.guard((_request, given) => sendPlainText(given, 200, ""));
  handler({ method, headers: { host: "own:2379", ...headers } } as HttpRequest, response, isEncrypted);
  return sent;
}

describe("HttpAccess", () => {
  it.each([
    [undefined, "https://a", [403, undefined]],
    [undefined, undefined, [200, undefined]],
    [["*"], "https://a", [200, "*"]],
    [["https://a", "https://B/"], "https://b", [200, "https://b"]],
    [["https://a"], "https://a.other", [403, undefined]],
    [["https://a"], undefined, [200, undefined]],
  ])("with --cors %j answers the origin %s with %j", (corsOrigins, origin, expected) => {
    for (const method of ["GET", "POST", "OPTIONS"])
      expect(respond({ corsOrigins }, { ...(origin !== undefined && { origin }) }, method)).toEqual(expected);
  });

  it.each([
    [{ origin: "null" }, 403],
    [{ origin: "http://own:2379" }, 200],
    [{ origin: "https://own:2379" }, 403],
    [{ origin: "http://own:8080" }, 403],
    [{ origin: "http://own:8080", "sec-fetch-site": "same-site" }, 403],
    [{ origin: "https://proxy", "sec-fetch-site": "same-origin" }, 200],
  ])("by default answers a POST with %j with %d", (headers, status) => {
    expect(respond({}, headers, "POST")[0]).toBe(status);
  });

  it.each([
    ["10.0.0.1:2379", 200],
    ["[::1]:2379", 200],
    ["localhost", 200],
    ["ui.localhost:8080", 200],
    ["OWN:2379", 200],
    ["proxy.example", 200],
    ["other.example:2379", 421],
    ["localhost.other.example", 421],
    ["10.0.0.1.other.example", 421],
  ])("answers a browser that uses the host %s with %d, and with TLS always", (host, status) => {
    const options = { corsOrigins: ["https://proxy.example"] };
    expect(respond(options, { host, ...BROWSER })[0]).toBe(status);
    expect(respond(options, { host, ...BROWSER, "user-agent": "changed" })[0]).toBe(status);
    expect(respond(options, { host, origin: `http://${host.toLowerCase()}` }, "POST")[0]).toBe(status);
    expect(respond(options, { host, ...BROWSER }, "GET", true)[0]).toBe(200);
  });

  it.each([
    ["GET", { "user-agent": "Prometheus/3" }],
    ["GET", { "user-agent": "node", "accept-language": "*", "sec-fetch-mode": "cors" }],
    ["POST", { "user-agent": "Mozilla/5.0 PowerShell/7" }],
  ])("lets a program use any host: %s %j", (method, headers) => {
    expect(respond({}, { host: "alias:2379", ...headers }, method)[0]).toBe(200);
  });

  it.each([
    ["/health", undefined],
    ["/livez?verbose", undefined],
    ["/readyz/linearizable_read", undefined],
    ["/health/../metrics", 421],
    ["/healthy", 421],
    ["/metrics", 421],
  ])("refuses %s at another host name with %s, and with a whitelist always", (url, status) => {
    const request = { method: "GET", url, headers: { host: "alias:2379", ...BROWSER } };
    expect(new HttpAccess({ ownUrls: [] }).findRefusal(request, false)?.status).toBe(status);
    expect(new HttpAccess({ ownUrls: [], hostWhitelist: ["a"] }).findRefusal(request, false)?.status).toBe(
      421,
    );
  });

  it.each([{ origin: "http://other" }, BROWSER])("advises no flag that the server lacks: %j", (headers) => {
    const request = { method: "GET", url: "/metrics", headers: { host: "alias", ...headers } };
    const { text } = new HttpAccess({ ownUrls: [], lacksAccessFlags: true }).findRefusal(request, false)!;
    expect(text).not.toMatch(/--cors|advertised/);
  });

  it.each([
    [{ host: "good" }, 200],
    [{ host: "good:2379" }, 200],
    [{ host: undefined, ":authority": "good:2379" }, 200],
    [{ host: "[::1]:2379" }, 200],
    [{ host: "own:2379" }, 421],
    [{ host: undefined }, 421],
  ])("with --host-whitelist good,::1 answers %j with %d, and with TLS or * always", (headers, status) => {
    const hostWhitelist = ["good", "::1"];
    expect(respond({ hostWhitelist }, headers)[0]).toBe(status);
    expect(respond({ hostWhitelist }, headers, "GET", true)[0]).toBe(200);
    expect(respond({ hostWhitelist: ["*"] }, { ...headers, ...BROWSER })[0]).toBe(200);
  });
});

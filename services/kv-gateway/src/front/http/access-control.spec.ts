import type { OutgoingHttpHeaders } from "node:http";
import { answerText, type HttpRequest, type HttpResponse } from "@quorate/service";
import { accessControl, type AccessOptions } from "./access-control";

const EVERYONE: AccessOptions = { corsOrigins: ["*"], hostWhitelist: ["*"] };

/** @returns The status and the allowed origin. */
function answer(
  options: Partial<AccessOptions>,
  headers: HttpRequest["headers"],
  isEncrypted = false,
  method = "GET",
): readonly unknown[] {
  let sent: readonly unknown[] = [];
  const response = {
    writeHead: (status: number, own: OutgoingHttpHeaders) => {
      sent = [status, own["Access-Control-Allow-Origin"]];
    },
    end: () => undefined,
  } as unknown as HttpResponse;
  const handler = accessControl({ ...EVERYONE, ...options }, (_request, given) => answerText(given, 200, ""));
  handler({ method, headers } as HttpRequest, response, isEncrypted);
  return sent;
}

describe("accessControl", () => {
  it.each([
    [["*"], "https://a", "*"],
    [["https://a", "https://b"], "https://b", "https://b"],
    [["https://a"], "https://a.evil", undefined],
    [["https://a"], undefined, undefined],
  ])("with --cors %j allows the origin %s to read: %s", (corsOrigins, origin, allowed) => {
    expect(answer({ corsOrigins }, { ...(origin !== undefined && { origin }) })).toEqual([200, allowed]);
  });

  it.each([
    [{}, 200],
    [{ origin: "https://a" }, 200],
    [{ origin: "https://evil" }, 403],
    [{ origin: "null" }, 403],
    [{ origin: "http://own:2379" }, 200],
    [{ origin: "https://own:2379" }, 403],
    [{ origin: "http://own:8080" }, 403],
    [{ origin: "http://own:8080", "sec-fetch-site": "same-site" }, 403],
    [{ origin: "https://proxy", "sec-fetch-site": "same-origin" }, 200],
  ])("with --cors https://a answers a POST with %j with %d, and with --cors * always", (given, status) => {
    const headers = { host: "own:2379", "content-type": "text/plain", ...given };
    expect(answer({ corsOrigins: ["https://a"] }, headers, false, "POST")[0]).toBe(status);
    expect(answer({}, headers, false, "POST")[0]).toBe(200);
  });

  it.each([
    [{ host: "good" }, 200],
    [{ host: "good:2379" }, 200],
    [{ ":authority": "good:2379" }, 200],
    [{ host: "[::1]:2379" }, 200],
    [{ host: "evil:2379" }, 421],
    [{}, 421],
  ])("with --host-whitelist good,::1 answers %j with %d, and with TLS always", (headers, status) => {
    const hostWhitelist = ["good", "::1"];
    expect(answer({ hostWhitelist }, headers)[0]).toBe(status);
    expect(answer({ hostWhitelist }, headers, true)[0]).toBe(200);
  });
});

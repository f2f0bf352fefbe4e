import { proxiesIn, proxyFor } from "./proxies";

describe("proxyFor", () => {
  it.each([
    ["http://otel:4318", "", "http://plain:1/"],
    ["https://otel.example", "", "http://secure:2/"],
    ["http://localhost:4318", "", undefined],
    ["http://[::1]:4318", "", undefined],
    ["http://otel.svc:4318", "a, SVC", undefined],
    ["http://otel.svc:4318", ".svc", undefined],
    ["http://otel.svc:4318", "*.svc", undefined],
    ["http://otelsvc:4318", "svc", "http://plain:1/"],
    ["https://otel", "otel:443", undefined],
    ["https://otel", "otel:80", "http://secure:2/"],
    ["https://otel", "*", undefined],
  ])("sends %s with NO_PROXY=%s through %s", (url, exempt, proxy) => {
    const env = { http_proxy: "plain:1", HTTPS_PROXY: "http://secure:2", NO_PROXY: exempt };
    expect(proxyFor(url, proxiesIn(env, "tests", jest.fn()))).toBe(proxy);
  });
});

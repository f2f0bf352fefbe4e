import { readProxySettings, proxyFor } from "./proxies";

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
    ["http://10.1.2.3:9000", "svc,10.0.0.0/8", undefined],
    ["http://10.255.255.255", "10.9.9.9/8", undefined],
    ["http://11.0.0.0", "10.0.0.0/8", "http://plain:1/"],
    ["http://172.31.0.1", "172.16.0.0/12", undefined],
    ["http://172.32.0.1", "172.16.0.0/12", "http://plain:1/"],
    ["http://10.1.2.3", "0.0.0.0/0", undefined],
    ["http://10.1.2.3", "10.1.2.3", undefined],
    ["http://10.1.2.3:9000", "10.1.2.3:9000", undefined],
    ["http://10.1.2.3:9000", "10.1.2.3:9001", "http://plain:1/"],
    ["http://10.1.2.3", "10.1.2.1-10.1.2.3", undefined],
    ["http://10.1.2.4", "10.1.2.1-10.1.2.3", "http://plain:1/"],
    ["http://10.1.2.3", "::/0,10.0.0.0/33,10.0.0.0/,10.0.0.256/8,my-host,2.3,[", "http://plain:1/"],
    ["http://otel", "0.0.0.0/0", "http://plain:1/"],
    ["http://[fd12::1]:9000", "FD00::/8", undefined],
    ["http://[fe12::1]", "fd00::/8", "http://plain:1/"],
    ["http://[fd00::1]", "fd00:0:0::01", undefined],
    ["http://[fd00::1]:9000", "[fd00::1]:9000", undefined],
  ])("sends %s with NO_PROXY=%s through %s", (url, exempt, proxy) => {
    const env = { http_proxy: "plain:1", HTTPS_PROXY: "http://secure:2", NO_PROXY: exempt };
    expect(proxyFor(url, readProxySettings(env, "tests", jest.fn()))).toBe(proxy);
  });
});

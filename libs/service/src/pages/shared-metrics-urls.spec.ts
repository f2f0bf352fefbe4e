import { ListenError } from "./listen";
import { defineOptions } from "../options/define-options";
import { checkProbeOptions, PROBE_OPTIONS } from "../options/service-options";
import { listenUnlessShared, parseUnlessShared } from "./shared-metrics-urls";

describe("parseUnlessShared", () => {
  const parse = parseUnlessShared(
    defineOptions({ name: "agent", description: "", options: PROBE_OPTIONS, check: checkProbeOptions }),
  );

  it("takes an address that the service can use", () => {
    expect(parse([], { QUORATE_LISTEN_METRICS_URLS: "http://127.0.0.1:2381" })).toEqual({
      options: expect.objectContaining({ listenMetricsUrls: ["http://127.0.0.1:2381"] }) as object,
    });
  });

  it("leaves out a member's address for which the service has no certificate", () => {
    const { options, ignored } = parse([], { QUORATE_LISTEN_METRICS_URLS: "https://127.0.0.1:2381" });
    expect(options.listenMetricsUrls).toBeUndefined();
    expect(ignored).toContain("--cert-file");
  });

  it("refuses such an address that is the service's own", () => {
    const env = { QUORATE_LISTEN_METRICS_URLS: "http://127.0.0.1:2381" };
    expect(() => parse(["--listen-metrics-urls", "https://127.0.0.1:2382"], env)).toThrow("--cert-file");
  });
});

describe("listenUnlessShared", () => {
  const URL = "http://10.0.0.1:2381";
  afterEach(() => jest.restoreAllMocks());

  it.each([
    ["a service", "EADDRNOTAVAIL", "runs"],
    ["a member", "EADDRINUSE", "runs"],
    ["a member", "EADDRNOTAVAIL", "fails"],
  ])("lets %s that gets %s end as: %s", async (who, code, outcome) => {
    jest.replaceProperty(process, "env", { QUORATE_LISTEN_METRICS_URLS: URL });
    const error = new ListenError(URL, { cause: Object.assign(new Error(code), { code }) });
    const listen = (urls: readonly string[]) =>
      urls.length > 0 ? Promise.reject(error) : Promise.resolve("runs");
    expect(await listenUnlessShared([URL], listen, undefined, who === "a member").catch(() => "fails")).toBe(
      outcome,
    );
  });
});

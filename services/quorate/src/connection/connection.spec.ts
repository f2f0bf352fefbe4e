import type { ConnectionFlags } from "./cluster-address";
import { resolveEndpointFlags } from "./cluster-resolver";

const ETCDCTL = { ETCDCTL_ENDPOINTS: "env:1", ETCDCTL_CACERT: "ca" };

describe("resolveEndpointFlags", () => {
  it.each<[string, ConnectionFlags, NodeJS.ProcessEnv, string | undefined]>([
    ["nothing", {}, {}, undefined],
    ["--endpoints", { endpoints: "flag:1" }, {}, "flag:1"],
    ["--endpoints before everything", { endpoints: "flag:1", natsUrl: "n", dataDir: "d" }, ETCDCTL, "flag:1"],
    ["etcdctl's variable", {}, ETCDCTL, "env:1"],
    ["an empty variable", {}, { ETCDCTL_ENDPOINTS: "" }, undefined],
    ["a broker's flag before etcdctl's variable", { cluster: "c" }, ETCDCTL, undefined],
    ["--data-dir before etcdctl's variable", { dataDir: "d" }, ETCDCTL, undefined],
    ["a variable of Quorate before etcdctl's", {}, { ...ETCDCTL, QUORATE_NATS_URL: "n" }, undefined],
    [
      "--endpoints before a variable of Quorate",
      { endpoints: "flag:1" },
      { QUORATE_NATS_URL: "n" },
      "flag:1",
    ],
  ])("takes %s", (_title, flags, env, endpoints) => {
    expect(resolveEndpointFlags(flags, env)?.endpoints).toBe(endpoints);
  });

  it("takes a development cluster that runs here before etcdctl's variable", () => {
    expect(resolveEndpointFlags({}, ETCDCTL, () => true)).toBeUndefined();
    expect(resolveEndpointFlags({ endpoints: "flag:1" }, ETCDCTL, () => true)?.endpoints).toBe("flag:1");
  });

  it("completes the flags by etcdctl's variables", () => {
    const env = { ...ETCDCTL, ETCDCTL_INSECURE_SKIP_TLS_VERIFY: "true", ETCDCTL_DIAL_TIMEOUT: "1s" };
    expect(resolveEndpointFlags({ cacert: "own" }, env)).toEqual({
      endpoints: "env:1",
      cacert: "own",
      insecureSkipTlsVerify: true,
      dialTimeout: "1s",
    });
  });

  it("refuses a certificate without an address", () => {
    expect(() => resolveEndpointFlags({ insecureSkipTlsVerify: true }, {})).toThrow(
      "--insecure-skip-tls-verify is for a client address. Give --endpoints, too.",
    );
  });
});

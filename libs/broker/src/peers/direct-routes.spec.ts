import { createLogger } from "@quorate/telemetry";
import { brokerTls, directRoutes } from "./direct-routes";
import type { PeerOptions } from "./peer-options";

const OPTIONS: PeerOptions = {
  listenPeerUrls: ["https://10.0.0.1:2380"],
  peerCertFile: "/c",
  peerKeyFile: "/k",
  peerTrustedCaFile: "/ca",
};

describe("directRoutes", () => {
  it("encrypts http:// peer URLs if there are certificates and a CA, as the first release did", () => {
    const tlsOf = (options: PeerOptions): unknown =>
      directRoutes(
        options,
        { advertised: [], others: [] },
        { logger: createLogger({ service: "quorate", name: "m1", level: "error" }) },
      ).plan.tls;
    const listenPeerUrls = ["http://10.0.0.1:2380"];
    expect(tlsOf({ ...OPTIONS, listenPeerUrls })).toEqual(tlsOf(OPTIONS));
    expect(tlsOf({ ...OPTIONS, listenPeerUrls, peerTrustedCaFile: undefined })).toBeUndefined();
  });
});

describe("brokerTls", () => {
  it("names cipher suites as nats-server does, and leaves out weak ones", () => {
    expect(brokerTls(OPTIONS)).toEqual({ cert: "/c", key: "/k", trustedCa: "/ca" });
    const cipherSuites = ["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "TLS_RSA_WITH_AES_128_GCM_SHA256"];
    expect(brokerTls({ ...OPTIONS, cipherSuites }).cipherSuites?.slice(3)).toEqual([
      "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
    ]);
  });

  it("has no suite for TLS 1.2 if that is too old", () => {
    const { cipherSuites } = brokerTls({
      ...OPTIONS,
      tlsMinVersion: "TLS1.3",
      cipherSuites: ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"],
    });
    expect(cipherSuites?.length).toBeGreaterThan(0);
    expect(cipherSuites?.join()).not.toContain("_WITH_");
  });
});

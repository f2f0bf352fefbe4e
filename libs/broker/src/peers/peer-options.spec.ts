import { openPeerUrls, reasonForRelay, type PeerOptions } from "./peer-options";

const FILES: PeerOptions = {
  listenPeerUrls: ["https://10.0.0.1:2380"],
  peerCertFile: "/c",
  peerKeyFile: "/k",
  peerTrustedCaFile: "/ca",
  peerClientCertAuth: true,
  peerSkipClientSanVerification: true,
};
const OTHERS = ["https://10.0.0.2:2380", "https://10.0.0.3:2380"];

describe("reasonForRelay", () => {
  it("lets the broker connect members that have one address and certificates of one CA", () => {
    expect(
      reasonForRelay({ listenPeerUrls: ["http://localhost:2380"] }, ["http://10.0.0.2:2380"]),
    ).toBeUndefined();
    expect(reasonForRelay(FILES, OTHERS)).toBeUndefined();
    expect(reasonForRelay(FILES, ["https://a:2380", "https://b:2380"])).toBeUndefined();
    expect(reasonForRelay({ ...FILES, peerAutoTls: true }, OTHERS)).toBeUndefined();
  });

  it.each<[string, Partial<PeerOptions>, readonly string[]]>([
    ["several", { listenPeerUrls: ["http://10.0.0.1:2380", "http://127.0.0.1:2380"] }, []],
    ["unix socket", {}, ["unix:///run/m2.sock"]],
    ["http and some https", {}, ["http://10.0.0.2:2380"]],
    ["--peer-auto-tls", { peerCertFile: undefined, peerAutoTls: true }, OTHERS],
    ["no --peer-trusted-ca-file", { peerTrustedCaFile: undefined }, OTHERS],
    ["--peer-client-cert-file", { peerClientCertFile: "/c2" }, OTHERS],
    ["--peer-cert-allowed-cn", { peerCertAllowedCn: ["etcd"] }, OTHERS],
    ["--peer-cert-allowed-hostname", { peerCertAllowedHostname: ["etcd.example"] }, OTHERS],
    ["--peer-crl-file", { peerCrlFile: "/crl" }, OTHERS],
    ["addresses are compared", { peerSkipClientSanVerification: false }, OTHERS],
    ["--peer-crl-file", { listenPeerUrls: ["http://a:1"], peerCrlFile: "/crl" }, ["http://b:1"]],
    ["--tls-max-version", { tlsMaxVersion: "TLS1.2" }, OTHERS],
    ["host name and some an IP address", {}, ["https://localhost:2380", "https://10.0.0.3:2380"]],
  ])("says %s", (reason, changed, others) => {
    expect(reasonForRelay({ ...FILES, ...changed }, others)).toContain(reason);
  });
});

describe("openPeerUrls", () => {
  it.each<[string, Partial<PeerOptions>, boolean]>([
    ["with certificates", {}, false],
    [
      "http:// with certificates, which encrypts all the same",
      { listenPeerUrls: ["http://10.0.0.1:1"] },
      false,
    ],
    ["on this machine", { peerTrustedCaFile: undefined, listenPeerUrls: ["http://127.0.0.1:1"] }, false],
    ["http://", { peerTrustedCaFile: undefined, listenPeerUrls: ["http://0.0.0.0:1"] }, true],
    ["of several with http://", { listenPeerUrls: ["http://10.0.0.1:1", "http://10.0.0.1:2"] }, true],
    ["without a CA", { peerTrustedCaFile: undefined, peerClientCertAuth: false }, true],
    ["with --peer-auto-tls", { peerCertFile: undefined, peerAutoTls: true }, true],
  ])("tells whether a peer URL %s is open", (_, changed, isOpen) => {
    const options = { ...FILES, ...changed };
    expect(openPeerUrls(options)).toEqual(isOpen ? options.listenPeerUrls : []);
  });
});

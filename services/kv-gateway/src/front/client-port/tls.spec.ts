import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectPlain } from "node:net";
import { connect, getCiphers, type ConnectionOptions, type TLSSocket } from "node:tls";
import {
  checkTlsSettings,
  TLS_SETTINGS,
  toTlsOptions,
  tlsWarnings,
  type TlsSettings,
} from "@quorate/options";
import { testCertificate, testKey } from "@quorate/testing";
import { TlsFilesError } from "@quorate/tls";
import { testPort } from "../../../testing/test-port";
import type { ClientPort } from "./client-port";

const SETTINGS: TlsSettings = {
  certFile: testCertificate("server"),
  keyFile: testKey("server"),
  clientCertAuth: false,
  tlsMinVersion: "TLS1.2",
  tlsMaxVersion: "TLS1.3",
};
/** Go's names, with some that benchmarks for Kubernetes recommend. */
const ETCD_SUITES = [
  "TLS_AES_128_GCM_SHA256",
  "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
  "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
  "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
  "TLS_RSA_WITH_AES_256_GCM_SHA384",
  "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
];
const ca = readFileSync(testCertificate("authority"));

describe("a client port with TLS", () => {
  let port: ClientPort;
  let taken: string[] = [];
  const clients: { destroy(): void }[] = [];

  async function listen(settings: Partial<TlsSettings> = {}): Promise<void> {
    const take = (protocol: string) => (socket: TLSSocket) => {
      socket.on("data", (chunk: Buffer) => {
        taken.push(`${protocol} ${chunk.toString("latin1")}`);
        socket.write("seen");
      });
      socket.on("error", () => undefined);
      socket.resume();
    };
    port = await testPort(
      { http1: take("http1") as never, http2: take("http2") as never },
      { tls: toTlsOptions({ ...SETTINGS, ...settings }) },
    );
  }

  function client(options: ConnectionOptions = {}): TLSSocket {
    const socket = connect({ host: "127.0.0.1", port: port.port, ca, ...options });
    clients.push(socket);
    return socket;
  }

  /**
   * Sends a request with these client options.
   *
   * @returns The result as text.
   */
  async function ask(options: ConnectionOptions = {}): Promise<string> {
    const socket = client(options);
    return new Promise((resolve) => {
      socket.on("data", (chunk: Buffer) => resolve(chunk.toString()));
      socket.on("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
      socket.on("close", () => resolve("closed"));
      socket.write("GET /");
    });
  }

  afterEach(() => {
    for (const socket of clients.splice(0)) socket.destroy();
    port.stop();
    taken = [];
  });

  it("serves TLS clients with and without ALPN", async () => {
    await listen();
    expect(await ask()).toBe("seen");
    expect(await ask({ ALPNProtocols: ["http/1.1"] })).toBe("seen");
    expect(taken).toEqual(["http1 GET /", "http1 GET /"]);
  });

  it("negotiates HTTP/2 with ALPN", async () => {
    await listen();
    const socket = client({ ALPNProtocols: ["h2"] });
    await once(socket, "secureConnect");
    expect(socket.alpnProtocol).toBe("h2");
    socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    await once(socket, "data");
    expect(taken).toEqual(["http2 PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"]);
  });

  it("explains to an unencrypted HTTP/1 client what is wrong", async () => {
    await listen();
    const plain = connectPlain({ host: "127.0.0.1", port: port.port });
    clients.push(plain);
    plain.write("GET / HTTP/1.1\r\n\r\n");
    const [response] = (await once(plain, "data")) as [Buffer];
    expect(response.toString()).toContain("400 Bad Request");
    expect(response.toString()).toContain("Client sent an HTTP request to an HTTPS server.");
    expect(taken).toEqual([]);
  });

  it("closes an unencrypted HTTP/2 connection", async () => {
    await listen();
    const plain = connectPlain({ host: "127.0.0.1", port: port.port });
    clients.push(plain);
    plain.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    const received: Buffer[] = [];
    plain.on("data", (chunk: Buffer) => received.push(chunk));
    await once(plain, "close");
    expect(received).toEqual([]);
  });

  it("accepts only clients whose certificate the CA has signed and not revoked", async () => {
    await listen({
      trustedCaFile: testCertificate("authority"),
      clientCrlFile: testCertificate("revocations"),
    });
    const as = (name: "client" | "intruder" | "revoked"): ConnectionOptions => ({
      cert: readFileSync(testCertificate(name)),
      key: readFileSync(testKey(name)),
    });
    expect(await ask(as("client"))).toBe("seen");
    for (const refused of [{}, as("intruder"), as("revoked")]) expect(await ask(refused)).not.toBe("seen");
    expect(taken).toHaveLength(1);
  });

  it("refuses TLS versions below the minimum", async () => {
    await listen({ tlsMinVersion: "TLS1.3" });
    expect(await ask({ maxVersion: "TLSv1.2" })).toBe("EPROTO");
    expect(await ask()).toBe("seen");
  });

  it("uses only the chosen suites of TLS 1.2", async () => {
    await listen({ cipherSuites: ["TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"] });
    const socket = client({ maxVersion: "TLSv1.2" });
    await once(socket, "secureConnect");
    expect(socket.getCipher().standardName).toBe("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384");
    expect(await ask({ maxVersion: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" })).toBe("EPROTO");
  });

  it("knows all suites that etcd accepts, except those that are too weak", () => {
    const { ciphers } = toTlsOptions({ ...SETTINGS, cipherSuites: ETCD_SUITES })!;
    const offered = ciphers!.split(":");
    for (const name of offered) expect(getCiphers()).toContain(name.toLowerCase());
    const { schema } = TLS_SETTINGS.cipherSuites;
    expect(schema.parse(ETCD_SUITES.join())).toEqual(ETCD_SUITES);
    expect(offered).toHaveLength(3 + ETCD_SUITES.filter((name) => !/RC4|3DES|TLS_AES/.test(name)).length);
  });

  it("names the invalid certificate", async () => {
    const broken = listen({ keyFile: testKey("client") });
    await expect(broken).rejects.toThrow(TlsFilesError);
    await expect(broken).rejects.toThrow(`Cannot use --cert-file ${testCertificate("server")}: `);
    await listen();
  });
});

describe("checkTlsSettings", () => {
  it.each<[Partial<TlsSettings>, string[], string]>([
    [{ keyFile: undefined }, ["http://b:1", "https://a:1"], "--cert-file and --key-file need each other"],
    [{ certFile: undefined, keyFile: undefined }, ["https://a:1"], "needs --cert-file and --key-file"],
    [{ certFile: undefined, keyFile: undefined }, ["unixs://a"], "needs --cert-file and --key-file"],
    [{ tlsMinVersion: "TLS1.3", tlsMaxVersion: "TLS1.2" }, [], "above --tls-max-version"],
    [{ clientCrlFile: "x" }, ["https://a:1"], "--client-crl-file would have no effect"],
    [{ clientCertAllowedHostname: ["x"] }, ["https://a:1"], "--client-cert-allowed-hostname would have no"],
  ])("names what %j lacks", (settings, urls, problem) => {
    expect(checkTlsSettings({ ...SETTINGS, ...settings }, urls)).toEqual([expect.stringContaining(problem)]);
  });

  it("accepts a plain port, a complete set of files, and --auto-tls", () => {
    expect(checkTlsSettings({ ...SETTINGS, keyFile: undefined }, ["http://a:1"])).toEqual([]);
    const auto = { ...SETTINGS, certFile: undefined, keyFile: undefined, autoTls: true };
    expect(checkTlsSettings(auto, ["https://a:1"])).toEqual([]);
    expect(
      checkTlsSettings({ ...SETTINGS, certFile: undefined, keyFile: undefined }, ["http://a:1"]),
    ).toEqual([]);
    expect(
      checkTlsSettings({ ...SETTINGS, trustedCaFile: "x", clientCertAuth: true }, ["https://a:1"]),
    ).toEqual([]);
  });
});

describe("tlsWarnings", () => {
  it.each<[Partial<TlsSettings>, string[]]>([
    [{}, []],
    [{ trustedCaFile: "x", clientCertAuth: true, clientCrlFile: "x" }, []],
    [{ autoTls: true }, ["--auto-tls has no effect"]],
    [
      { cipherSuites: ["TLS_AES_128_GCM_SHA256", "TLS_RSA_WITH_RC4_128_SHA"] },
      ["TLS_RSA_WITH_RC4_128_SHA can't"],
    ],
    [{ clientCertAuth: true, clientCrlFile: "x" }, ["the CAs that the system trusts"]],
  ])("names what %j doesn't do", (settings, warnings) => {
    expect(tlsWarnings({ ...SETTINGS, ...settings })).toEqual(
      warnings.map((text) => expect.stringContaining(text) as string),
    );
  });
});

describe("toTlsOptions with --auto-tls", () => {
  const settings = { ...SETTINGS, certFile: undefined, keyFile: undefined, autoTls: true };

  it("makes a certificate for the hosts of all URLs", () => {
    const urls = {
      listenClientUrls: ["https://0.0.0.0:2379", "unixs:///run/x"],
      listenClientHttpUrls: ["https://[::1]:8080"],
      advertiseClientUrls: ["https://m1.example:2379"],
    };
    const { pair } = toTlsOptions({ ...settings, ...urls })!;
    expect(new X509Certificate(pair!.cert).subjectAltName).toBe(
      "IP Address:0.0.0.0, IP Address:0:0:0:0:0:0:0:1, DNS:m1.example",
    );
  });

  it("still requires client certificates", () => {
    expect(toTlsOptions({ ...settings, trustedCaFile: "x" })?.clientCertificates).toBe(true);
  });

  it("prefers the certificate of --cert-file", () => {
    expect(toTlsOptions({ ...SETTINGS, autoTls: true })).toEqual(toTlsOptions(SETTINGS));
  });
});

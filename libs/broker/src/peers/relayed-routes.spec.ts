import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, createServer, type ConnectionOptions, type Server, type TLSSocket } from "node:tls";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { testCertificate, testKey } from "@quorate/testing";
import { freePort } from "@quorate/programs";
import { issueCertificate } from "@quorate/tls";
import type { BrokerRoutes } from "./broker-routes";
import { reasonForRelayInFiles } from "./direct-routes";
import { ServerInfoReader } from "./server-info-reader";
import type { PeerOptions } from "./peer-options";
import { peerWeaknesses } from "./peer-tls";
import { relayedRoutes } from "./relayed-routes";

const HELLO = 'INFO {"server_id":"B"}\r\n';

/** The certificate is for this machine, and has the common name of the file. */
function identity(name: "server" | "replacement" | "revoked"): Partial<PeerOptions> {
  return {
    peerCertFile: testCertificate(name),
    peerKeyFile: testKey(name),
    peerTrustedCaFile: testCertificate("authority"),
  };
}

// Two members, whose brokers are played by the test: A's connects to B's through both members.
describe("relayedRoutes", () => {
  const closing: { close(): void }[] = [];
  const directories: string[] = [];

  afterEach(() => closing.splice(0).forEach((each) => each.close()));
  afterAll(() => directories.forEach((directory) => rmSync(directory, { recursive: true })));

  async function member(
    options: Partial<PeerOptions>,
    url: string,
    others: readonly string[],
  ): Promise<BrokerRoutes> {
    const directory = mkdtempSync(join(tmpdir(), "quorate-peers-"));
    directories.push(directory);
    const routes = await relayedRoutes(
      { listenPeerUrls: [url], ...options },
      { advertised: [url], others, directory },
      { logger: SILENT_LOGGER },
    );
    closing.push(routes);
    return routes;
  }

  /** Plays the broker of this member, which greets everybody who connects. */
  async function startBroker({ plan }: BrokerRoutes): Promise<Server> {
    const { cert, key, trustedCa } = contentsOf(plan);
    const server = createServer({ cert, key, ca: trustedCa, requestCert: true }, (socket) => {
      socket.on("error", () => undefined).write(HELLO);
    });
    await new Promise<void>((resolve) =>
      server.listen(Number(new URL(plan.peerUrl).port), "127.0.0.1", resolve),
    );
    closing.push(server);
    return server;
  }

  /** What A's broker hears from B's; "" if they can't speak. */
  async function heard(a: Partial<PeerOptions>, b: Partial<PeerOptions>, scheme = "https"): Promise<string> {
    const urlOf = async (name: string): Promise<string> =>
      scheme === "unix"
        ? `unix://${join(tmpdir(), `quorate-${process.pid}-${name}`)}`
        : `${scheme}://127.0.0.1:${await freePort("127.0.0.1", 0)}`;
    const [urlA, urlB] = [await urlOf("a"), await urlOf("b")];
    await startBroker(await member(b, urlB, []));
    const { plan } = await member(a, urlA, [urlB]);
    const { cert, key, trustedCa } = contentsOf(plan);
    return serverInfoAt(plan.peers[0]!, { cert, key, ca: trustedCa });
  }

  it("connects members that trust each other", async () => {
    expect(await heard({}, {}, "http")).toBe(HELLO);
    expect(await heard({}, {}, "unix")).toBe(HELLO);
    expect(await heard({ peerAutoTls: true }, { peerAutoTls: true })).toBe(HELLO);
    const allowed = { peerCertAllowedCn: ["server", "replacement"] };
    expect(
      await heard({ ...identity("server"), ...allowed }, { ...identity("replacement"), ...allowed }),
    ).toBe(HELLO);
  });

  it.each<[string, Partial<PeerOptions>]>([
    ["another common name", { peerCertAllowedCn: ["server"] }],
    ["another host name", { peerCertAllowedHostname: ["member.example"] }],
    ["a revoked certificate", { peerCrlFile: testCertificate("revocations") }],
  ])("refuses %s, whoever connects", async (_what, strict) => {
    const other = identity("peerCrlFile" in strict ? "revoked" : "replacement");
    expect(await heard(other, identity("server"))).toBe(HELLO);
    expect(await heard({ ...identity("server"), ...strict }, other)).toBe("");
    expect(await heard(other, { ...identity("server"), ...strict })).toBe("");
  });

  it.each(["https", "http"])(
    "refuses a certificate for another address at an %s URL, unless told not to",
    async (scheme) => {
      const directory = mkdtempSync(join(tmpdir(), "quorate-peers-"));
      directories.push(directory);
      const validity = { validFrom: 0, validUntil: Date.UTC(9999, 0) };
      const { cert, key } = issueCertificate({ hosts: ["192.0.2.1"], uses: "both", ...validity });
      const [peerClientCertFile, peerClientKeyFile, ca] = ["cert", "key", "ca"].map((name) =>
        join(directory, name),
      );
      writeFileSync(peerClientCertFile!, cert);
      writeFileSync(peerClientKeyFile!, key);
      writeFileSync(ca!, cert + readFileSync(testCertificate("authority"), "utf8"));
      const elsewhere = { ...identity("server"), peerClientCertFile, peerClientKeyFile };
      const strict = { ...identity("server"), peerTrustedCaFile: ca };
      expect(await heard(identity("replacement"), strict, scheme)).toBe(HELLO);
      expect(await heard(elsewhere, strict, scheme)).toBe("");
      expect(await heard(elsewhere, { ...strict, peerSkipClientSanVerification: true }, scheme)).toBe(HELLO);
    },
  );

  it("refuses a certificate that is only for clients if they have the members' CA, or else warns", async () => {
    const shared = { ...identity("server"), trustedCaFile: testCertificate("authority") };
    const dialing = { peerClientCertFile: testCertificate("client"), peerClientKeyFile: testKey("client") };
    const client = { ...identity("server"), ...dialing };
    expect(await heard(identity("replacement"), shared)).toBe(HELLO);
    expect(await heard(client, shared)).toBe("");
    const named = { ...shared, peerCertAllowedCn: ["root"] };
    for (const admitting of [identity("server"), named, { ...shared, ...dialing }])
      expect(await heard(client, admitting)).toBe(HELLO);

    const [https, http] = [{ listenPeerUrls: ["https://m1:2380"] }, { listenPeerUrls: ["http://m1:2380"] }];
    expect(reasonForRelayInFiles({ ...shared, ...https })).toContain("same CA");
    expect(
      reasonForRelayInFiles({ ...shared, ...https, trustedCaFile: testCertificate("intruder") }),
    ).toBeUndefined();
    const cases = [
      { ...shared, ...https },
      { ...named, ...dialing, ...https },
      { ...shared, ...dialing, ...https },
      { ...shared, ...http },
    ];
    expect(cases.map((options) => peerWeaknesses(options).length)).toEqual([0, 0, 1, 0]);
  });

  it("doesn't seem to refuse a certificate while its broker is down", async () => {
    const url = `https://127.0.0.1:${await freePort("127.0.0.1", 0)}`;
    await member({ ...identity("server"), peerCertAllowedCn: ["server"] }, url, []);
    const greet = (name: "server" | "replacement"): ReturnType<ServerInfoReader["read"]> =>
      new ServerInfoReader({ listenPeerUrls: [], ...identity(name) }, [url]).read(url, 60_000);
    expect(await greet("replacement")).toMatchObject({ code: "turned-away" });
    expect(await greet("server")).toEqual(new Error("it closed the connection"));
  });

  it("lets no other program of the machine speak with the brokers", async () => {
    const { plan } = await member({}, `http://127.0.0.1:${await freePort("127.0.0.1", 0)}`, [
      "http://127.0.0.1:1",
    ]);
    const [cert, key] = [readFileSync(testCertificate("server")), readFileSync(testKey("server"))];
    expect(await serverInfoAt(plan.peers[0]!, { cert, key, rejectUnauthorized: false })).toBe("");
  });
});

function contentsOf({ tls }: BrokerRoutes["plan"]): {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly trustedCa: Buffer;
} {
  return {
    cert: readFileSync(tls!.cert),
    key: readFileSync(tls!.key),
    trustedCa: readFileSync(tls!.trustedCa),
  };
}

function serverInfoAt(url: string, options: ConnectionOptions): Promise<string> {
  return new Promise((resolve) => {
    const socket: TLSSocket = connect({ ...options, host: "127.0.0.1", port: Number(new URL(url).port) });
    socket.on("error", () => undefined).once("close", () => resolve(""));
    socket.once("data", (bytes) => {
      resolve(String(bytes));
      socket.destroy();
    });
  });
}

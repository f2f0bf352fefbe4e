import { createServer, type AddressInfo, type Server } from "node:net";
import { parseGatewayOptions } from "@quorate/kv-gateway";
import { testCertificate, testKey } from "@quorate/testing";
import { checkAddresses, checkOpenAddresses } from "./addresses";
import { parseMemberOptions } from "../options/member-options";
import { gatewayCheckPlan, memberCheckPlan } from "./check-plan";
import { checkTakeover } from "./check-takeover";

describe("checkAddresses", () => {
  let server: Server;
  let url: string;

  beforeAll(async () => {
    server = createServer();
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });

  afterAll(() => server.close());

  async function found(given: string, own?: string) {
    const [finding] = await checkAddresses([{ flag: "--listen", url: given }], own);
    return finding!;
  }

  it("gets a gateway's address for HTTP clients", () => {
    const [flag, given] = ["--listen-client-http-urls", "http://0.0.0.0:8080"];
    const { listenAddresses, openAddresses } = gatewayCheckPlan(
      parseGatewayOptions(["--cluster=c", flag, given], {}),
    );
    expect(listenAddresses).toContainEqual({ flag, url: given });
    expect(openAddresses).toContainEqual({ flag, url: given, audience: "clients" });
  });

  it("checks the broker's address before a takeover, unless the member chooses the port", async () => {
    const brokerFindings = async (flags: string[], defaults = {}) => {
      const { options } = parseMemberOptions([`--data-dir=${__dirname}/none`, ...flags], {});
      const findings = await checkTakeover({ ...options, ...defaults });
      return findings.filter(({ subject }) => subject === "--listen-nats-url");
    };
    const taken = url.replace("http:", "nats:");
    expect(await brokerFindings([`--listen-nats-url=${taken}`])).toMatchObject([{ state: "error" }]);
    expect(await brokerFindings([], { listenNatsUrl: taken, natsProxyUrl: taken })).toEqual([]);
  });

  it("names the process that uses an address", async () => {
    const { state, text } = await found(url);
    expect(state).toBe("error");
    expect(text).toContain(
      process.platform === "linux" ? `is taken by process ${process.pid} (` : "is taken by",
    );
  });

  it("only warns if the member itself runs already", async () => {
    if (process.platform !== "linux") return;
    const { state, text } = await found(url, process.argv0);
    expect([state, text]).toEqual(["warning", expect.stringContaining("this member runs already")]);
  });

  it("accepts a free address, but not that of another machine", async () => {
    expect(await found("http://127.0.0.1:0")).toMatchObject({ state: "ok" });
    // Reserved for documentation by RFC 5737.
    expect(await found("http://192.0.2.1:2379")).toMatchObject({ state: "error" });
  });
});

const FILES = [
  ...[`--cert-file=${testCertificate("server")}`, `--key-file=${testKey("server")}`, "--trusted-ca-file=/ca"],
  ...["--peer-cert-file=/c", "--peer-key-file=/k", "--peer-trusted-ca-file=/ca"],
];

describe("checkOpenAddresses", () => {
  function found(...argv: readonly string[]): string[] {
    const { options } = parseMemberOptions(["--name=m1", ...argv], {});
    return checkOpenAddresses(memberCheckPlan(options).openAddresses).map(
      ({ subject, text }) => `${subject} ${text}`,
    );
  }
  const listening = (scheme: string, nats: string): string[] => [
    ...[
      `--listen-client-urls=${scheme}://0.0.0.0:2379`,
      `--listen-client-http-urls=${scheme}://0.0.0.0:2378`,
    ],
    ...[`--listen-peer-urls=${scheme}://0.0.0.0:2380`, `--listen-nats-url=${nats}://0.0.0.0:4222`],
  ];

  it("names each address of a member that everybody may use", () => {
    expect(found(...listening("http", "nats"))).toEqual([
      expect.stringMatching(/^--listen-client-urls .* INSECURE unless authentication is on/),
      expect.stringMatching(/^--listen-client-http-urls .* INSECURE unless authentication is on/),
      expect.stringMatching(/^--listen-nats-url .* INSECURE unless authentication is on/),
      expect.stringMatching(/^--listen-peer-urls .* INSECURE: whoever reaches it can act as a member/),
    ]);
  });

  it("is silent about addresses that need certificates, and those on this machine", () => {
    expect(found(...listening("https", "tls"), ...FILES)).toEqual([]);
    expect(found()).toEqual([]);
  });
});

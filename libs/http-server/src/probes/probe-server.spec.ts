import { readFileSync } from "node:fs";
import { get as getEncrypted, type RequestOptions } from "node:https";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { checkProbeOptions } from "@quorate/options";
import { testCertificate, testKey } from "@quorate/testing";
import { synchronousCheck, ShutdownState } from "./health-check";
import { ListenError } from "../listen";
import { ProbeServer, probeServerOptions } from "./probe-server";

const ANY_PORT = "http://127.0.0.1:0";

describe("ProbeServer", () => {
  const stopNotice = new ShutdownState();
  let fault: string | undefined = "no node feeds it";
  let server: ProbeServer;

  beforeAll(async () => {
    const ready = [synchronousCheck("feed", () => fault), stopNotice.check];
    server = await ProbeServer.listen({ urls: [ANY_PORT] }, { ready });
  });

  afterAll(() => server[Symbol.asyncDispose]());

  async function get(path: string, method = "GET"): Promise<[status: number, text: string]> {
    const response = await fetch(`http://127.0.0.1:${server.ports[0]}${path}`, { method });
    return [response.status, await response.text()];
  }

  it("always answers /livez, and /readyz only without faults", async () => {
    expect(await get("/livez")).toEqual([200, "ok\n"]);
    expect(await get("/readyz")).toEqual([503, "[-]feed failed: no node feeds it\n[+]not_stopping ok\n"]);
    expect(await get("/readyz?exclude=feed")).toEqual([200, "ok\n"]);
    expect(await get("/readyz/feed")).toEqual([503, "[-]feed failed: no node feeds it\n"]);
    expect(await get("/health")).toEqual([503, '{"health":"false","reason":"no node feeds it"}']);
    fault = undefined;
    expect(await get("/readyz?verbose")).toEqual([200, "[+]feed ok\n[+]not_stopping ok\nok\n"]);
    expect(await get("/health")).toEqual([200, '{"health":"true","reason":""}']);
  });

  it("refuses a taken address, also one from a variable that other processes read too", async () => {
    const url = `http://127.0.0.1:${server.ports[0]}`;
    const env = jest.replaceProperty(process, "env", { QUORATE_LISTEN_METRICS_URLS: url });
    const second = ProbeServer.listen({ urls: [url] }, { ready: [] }).finally(() => env.restore());
    await expect(second).rejects.toMatchObject({ name: "ListenError", isInUse: true });
  });

  it("is alive but not ready after it was asked to stop", async () => {
    stopNotice.beginShutdown();
    expect(await get("/readyz/not_stopping")).toEqual([
      503,
      "[-]not_stopping failed: this process was asked to end\n",
    ]);
    expect(await get("/livez")).toEqual([200, "ok\n"]);
  });

  it("shows metrics of the process and of its checks", async () => {
    const [, text] = await get("/metrics");
    expect(text).toMatch(/^process_resident_memory_bytes \d+/m);
    expect(text).toMatch(/^etcd_server_healthcheck\{type="readyz",name="feed"\} 1$/m);
  });

  it("has no other pages, and answers only GET", async () => {
    expect(await get("/v3/kv/range")).toEqual([404, "404 page not found\n"]);
    expect(await get("/readyz", "POST")).toEqual([405, "Method Not Allowed\n"]);
  });

  it("answers HEAD without a body, and a client that has closed its side", async () => {
    const response = await fetch(`http://127.0.0.1:${server.ports[0]}/livez`, { method: "HEAD" });
    expect([response.status, response.headers.get("content-length")]).toEqual([200, "3"]);
    const socket = connect({ port: server.ports[0]!, host: "127.0.0.1" });
    socket.end("GET http://any/livez HTTP/1.1\r\nHost: any\r\n\r\n");
    expect(await text(socket)).toMatch(/^HTTP\/1.1 200 OK\r\n[^]*\r\nok\n$/);
  });

  it("serves https:// to those who have a certificate, if they need one", async () => {
    const options = {
      listenMetricsUrls: ["https://127.0.0.1:0", ANY_PORT],
      certFile: testCertificate("server"),
      keyFile: testKey("server"),
      trustedCaFile: testCertificate("authority"),
      clientCertAuth: false,
      tlsMinVersion: "TLS1.2",
      tlsMaxVersion: "TLS1.3",
    } as const;
    expect(checkProbeOptions({ ...options, keyFile: undefined })).toEqual([
      "--cert-file and --key-file need each other",
    ]);
    await using encrypted = await ProbeServer.listen(probeServerOptions(options), { ready: [] });
    const [port, plainPort] = encrypted.ports;
    const ask = (client: RequestOptions) =>
      new Promise<number | undefined>((resolve, reject) => {
        const ca = readFileSync(testCertificate("authority"));
        const request = { port, ca, path: "/livez", agent: false, host: "127.0.0.1", ...client };
        getEncrypted(request, (response) => resolve(response.resume().statusCode)).on("error", reject);
      });
    const certificate = {
      cert: readFileSync(testCertificate("client")),
      key: readFileSync(testKey("client")),
    };
    expect(await ask(certificate)).toBe(200);
    await expect(ask({})).rejects.toThrow(/certificate required/);
    expect((await fetch(`http://127.0.0.1:${plainPort}/livez`)).status).toBe(200);
  });

  it("fails if its address is in use", async () => {
    const url = `http://127.0.0.1:${server.ports[0]}`;
    await expect(ProbeServer.listen({ urls: [ANY_PORT, url] }, { ready: [] })).rejects.toThrow(ListenError);
  });
});

import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { request, type IncomingMessage } from "node:http";
import { connect } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock } from "@quorate/base";
import { sendPlainText, ListenError, type HttpHandler } from "@quorate/http-server";
import { MetricRegistry, SILENT_LOGGER } from "@quorate/telemetry";
import { testCertificate, testKey } from "@quorate/testing";
import { CallMeters } from "../../middleware/metrics/call-meters";
import { VersionedClient } from "../../../testing/versioned-client";
import { ClientPorts, type ClientPortsOptions } from "./client-ports";

const ANY_PORT = "http://127.0.0.1:0";
const ANY_TLS_PORT = "https://127.0.0.1:0";
const says =
  (text: string): HttpHandler =>
  (_request, response) =>
    sendPlainText(response, 200, text);

describe("ClientPorts", () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-ports-"));
  const opened: ClientPorts[] = [];
  let certifiedName: string | undefined;

  afterEach(async () => {
    for (const ports of opened.splice(0)) await ports.stop(0);
  });
  afterAll(() => rmSync(directory, { recursive: true }));

  async function listen(options: Partial<ClientPortsOptions>): Promise<ClientPorts> {
    const ports = await ClientPorts.listen(
      {
        listenClientUrls: [ANY_PORT],
        grpcKeepaliveMinTimeMs: 5000,
        grpcKeepaliveIntervalMs: 7_200_000,
        grpcKeepaliveTimeoutMs: 20_000,
        messageBytesMax: 1000,
        maxConnections: 100,
        maxConnectionsPerAddress: 100,
        maxConcurrentStreams: 100,
        certFile: testCertificate("server"),
        keyFile: testKey("server"),
        clientCertAuth: false,
        tlsMinVersion: "TLS1.2",
        tlsMaxVersion: "TLS1.3",
        ...options,
      },
      {
        api: {
          fullHandler: says("api"),
          monitoringHandler: says("pages"),
          liveChecks: [],
          metrics: (done) => done(""),
          stop: () => undefined,
        },
        methods: {
          unary: {
            "etcdserverpb.KV/Put": (_bytes, context, done) => {
              ({ certifiedName } = context);
              return void done({ kind: "ok", bytes: new Uint8Array(0) });
            },
          },
          streams: {},
        },
        clock: systemClock,
        meters: new CallMeters({ registry: new MetricRegistry(), clock: systemClock }),
        failed: () => undefined,
        logger: SILENT_LOGGER,
        limitReached: () => undefined,
      },
    );
    opened.push(ports);
    return ports;
  }

  /** @returns The status and text of a page over both versions of HTTP, and the gRPC status of a call. */
  async function responsesOf(url: string): Promise<readonly unknown[]> {
    using client = new VersionedClient("HTTP/2", url);
    using older = new VersionedClient("HTTP/1.1", url);
    const pages = [await older.send("GET", "/"), await client.send("GET", "/")];
    const call = client.start("POST", "/etcdserverpb.KV/Put", { "content-type": "application/grpc" });
    call.body.end(new Uint8Array(5));
    const { headers, body } = await call.response();
    const trailers = headers["grpc-status"] === undefined ? once(body, "trailers") : [headers];
    body.resume();
    const [{ "grpc-status": grpcStatus }] = (await trailers) as [Record<string, unknown>];
    return [...pages.map(({ status, text }) => `${status} ${text}`), Number(grpcStatus)];
  }

  it("refuses the pages of other origins at every address, also over gRPC-web and in an upgrade to WebSocket", async () => {
    const more = { listenPageUrls: [ANY_PORT], listenMetricsUrls: [ANY_PORT], corsOrigins: ["https://own"] };
    const { urls } = await listen(more);
    const statusAt = async (
      url: string,
      version: "HTTP/1.1" | "HTTP/2",
      method: string,
      headers: Record<string, string>,
    ) => {
      using client = new VersionedClient(version, url);
      const call = client.start(method, "/etcdserverpb.KV/Put", headers);
      call.body.end(method === "POST" ? new Uint8Array(5) : undefined);
      const response = await call.response();
      response.body.resume();
      return response.status;
    };
    for (const url of [...urls.client, ...urls.webUi, ...urls.metrics])
      for (const [origin, status] of [
        ["https://other", 403],
        ["https://own", 200],
      ] as const) {
        const statuses = [
          await statusAt(url, "HTTP/1.1", "POST", { origin }),
          await statusAt(url, "HTTP/1.1", "GET", { origin, connection: "Upgrade", upgrade: "websocket" }),
          await statusAt(url, "HTTP/2", "POST", { origin }),
          await statusAt(url, "HTTP/2", "POST", { origin, "content-type": "application/grpc-web+proto" }),
        ];
        expect([url, origin, statuses]).toEqual([url, origin, [status, status, status, status]]);
      }
  });

  it.each([
    [true, expect.any(String)],
    [false, undefined],
  ])(
    "takes a certificate's name for a user only with --client-cert-auth: %s",
    async (clientCertAuth, name: unknown) => {
      const trustedCaFile = testCertificate("authority");
      const { urls } = await listen({ listenClientUrls: [ANY_TLS_PORT], trustedCaFile, clientCertAuth });
      const [ca, cert, key] = [trustedCaFile, testCertificate("client"), testKey("client")].map((file) =>
        readFileSync(file),
      );
      const session = connect(urls.client[0]!, { ca, cert, key });
      certifiedName = "not called";
      const call = session.request({
        ":method": "POST",
        ":path": "/etcdserverpb.KV/Put",
        "content-type": "application/grpc",
      });
      await once(call.end(new Uint8Array(5)).resume(), "trailers");
      session.destroy();
      expect(certifiedName).toEqual(name);
    },
  );

  it.each([ANY_PORT, ANY_TLS_PORT])(
    "serves everything at %s, until HTTP has an address of its own",
    async (url) => {
      const [shared] = (await listen({ listenClientUrls: [url] })).urls.client;
      expect(await responsesOf(shared!)).toEqual(["200 api", "200 api", 0]);
      const ports = await listen({
        listenClientUrls: [url],
        listenClientHttpUrls: [url],
        listenMetricsUrls: [url],
      });
      const refused = "415 This address serves only gRPC. JSON and pages have an address of their own.\n";
      expect(await responsesOf(ports.urls.client[0]!)).toEqual([refused, refused, 0]);
      expect(await responsesOf(ports.urls.http[0]!)).toEqual(["200 api", "200 api", 12]);
      expect(await responsesOf(ports.urls.metrics[0]!)).toEqual(["200 pages", "200 pages", 12]);
    },
  );

  it("serves http and https at one address, as etcd does", async () => {
    const { client: clientUrls } = (await listen({ listenClientUrls: [ANY_PORT, ANY_TLS_PORT] })).urls;
    const ports = clientUrls.map((url) => new URL(url).port);
    expect(ports[0]).toBe(ports[1]);
    for (const url of clientUrls) expect(await responsesOf(url)).toEqual(["200 api", "200 api", 0]);
  });

  it("serves at a unix socket", async () => {
    const socketPath = join(directory, "localhost:1");
    const { client: clientUrls } = (await listen({ listenClientUrls: [`unix://${socketPath}`] })).urls;
    expect(clientUrls).toEqual([`unix://${socketPath}`]);
    const [response] = (await once(request({ socketPath }).end(), "response")) as [IncomingMessage];
    expect(response.resume().statusCode).toBe(200);
  });

  it("closes all its addresses if one is taken", async () => {
    const [taken] = (await listen({})).urls.client;
    const first = join(directory, "first");
    await expect(listen({ listenClientUrls: [`unix://${first}`, taken!] })).rejects.toThrow(ListenError);
    await listen({ listenClientUrls: [`unix://${first}`] });
  });
});

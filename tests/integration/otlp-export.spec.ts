import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect, type AddressInfo } from "node:net";
import { join } from "node:path";
import { testCertificate, testKey, TraceCollector } from "@quorate/testing";

import { run, type ProcessResult } from "../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";

const TRACE = { traceId: "a".repeat(32), spanId: "b".repeat(16) };

/**
 * Runs `script` in a process that exports its log. `until` waits for a condition, and `dropped` counts the
 * lost records.
 */
function logging(
  collector: TraceCollector,
  script: string,
  variables: Record<string, string> = {},
): Promise<ProcessResult> {
  const directory = join(repositoryRoot, "libs/telemetry/dist");
  const program = `
    const logger = require(${JSON.stringify(join(directory, "start-log"))}).startLog({ service: "raft-node", name: "n1", level: "info" }, process.env.DATA_DIR);
    const { dropped } = require(${JSON.stringify(join(directory, "export-failures"))}).EXPORT_FAILURES;
    const until = async (isTrue) => { while (!isTrue()) await timers.promises.setTimeout(10); };
    // A busy machine may need more than the time that an exit gives the collector.
    const waitLongerAtExit = (wait = Atomics.wait) => (Atomics.wait = (cells, at, value, ms) => wait(cells, at, value, ms * 100));
    (async () => { ${script} })();`;
  const environment = {
    OTEL_LOGS_EXPORTER: "otlp",
    OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
    OTEL_BLRP_SCHEDULE_DELAY: "0",
    ...variables,
  };
  return run(nodeExecutable, ["-e", program], { environment, timeoutMs: 50_000 });
}

/** A proxy that leads every tunnel to `collector`, or refuses all requests. Its URL has a password. */
async function startProxy(collector?: TraceCollector) {
  const asked: (string | undefined)[] = [];
  const server = createServer((_request, response) => response.writeHead(403).end());
  server.on("connect", ({ url }, socket) => {
    asked.push(url);
    if (collector === undefined) return void socket.end("HTTP/1.1 403 Forbidden\r\n\r\n");
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    const onward = connect(Number(new URL(collector.url).port), "127.0.0.1");
    socket
      .on("error", () => onward.destroy())
      .pipe(onward)
      .on("error", () => socket.destroy())
      .pipe(socket);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://ann:hunter2@127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, asked, [Symbol.dispose]: () => server.close().closeAllConnections() };
}

/** The same machine under an address that isn't exempt from proxies. */
function proxied({ url }: TraceCollector): string {
  return url.replace("127.0.0.1", "[::ffff:127.0.0.1]");
}

describe("the export of the log", () => {
  it("sends all lines of a process that exits in its first turn", async () => {
    await using collector = await TraceCollector.start();
    const { exitCode } = await logging(
      collector,
      `logger.error("ending", { member: 255n, urls: ["a"], error: new RangeError("far"), traceparent: "00-${TRACE.traceId}-${TRACE.spanId}-01" });
       waitLongerAtExit();
       process.exit(70);`,
      { OTEL_PROPAGATORS: "b3", OTEL_EXPORTER_OTLP_COMPRESSION: "gzip" },
    );
    expect(exitCode).toBe(70);
    expect(collector.headers[0]).toMatchObject({ "content-encoding": "gzip" });
    expect(collector.logs).toMatchObject([
      {
        severity: 9,
        traceId: "",
        resource: {
          "service.name": "quorate-raft-node",
          "service.instance.id": expect.stringMatching(/^n1-[\da-f]{8}$/) as string,
        },
      },
      { severity: 13, body: expect.stringContaining("OTEL_PROPAGATORS=b3") as string },
      {
        severity: 17,
        body: "ending",
        ...TRACE,
        attributes: { member: "ff", urls: ["a"], "exception.type": "RangeError" },
      },
    ]);
  });

  it("warns once of a collector that refuses, and shows no header", async () => {
    await using collector = await TraceCollector.start();
    collector.response = 401;
    const { stdout } = await logging(
      collector,
      `await until(() => dropped.logs >= 2); logger.info("more"); await until(() => dropped.logs >= 3);`,
      { OTEL_EXPORTER_OTLP_HEADERS: "authorization=Bearer%20secret" },
    );
    expect(collector.headers[0]).toMatchObject({ authorization: "Bearer secret" });
    expect(stdout.match(/HTTP status 401.*cannot export logs/g)).toHaveLength(1);
    expect(stdout).not.toContain("secret");
  });

  it("gives processes of one name different ids, which last as long as their data directory", async () => {
    await using collector = await TraceCollector.start();
    await using one = await temporaryDirectory("otlp");
    await using other = await temporaryDirectory("otlp");
    for (const { path } of [one, other, one])
      await logging(collector, "waitLongerAtExit();", { DATA_DIR: path });
    const [first, second, restarted] = collector.logs.map(({ resource }) => resource["service.instance.id"]);
    expect([first === second, first === restarted]).toEqual([false, true]);
  });

  it("counts and logs the records that a collector rejects in a partial success", async () => {
    await using collector = await TraceCollector.start();
    const message = Buffer.from("too old for Bearer secret");
    // partial_success { rejected_log_records: 1, error_message }
    collector.responseBody = Buffer.from([
      0x0a,
      message.length + 4,
      0x08,
      1,
      0x12,
      message.length,
      ...message,
    ]);
    const { stdout } = await logging(collector, `await until(() => dropped.logs >= 2);`, {
      OTEL_EXPORTER_OTLP_HEADERS: "authorization=Bearer%20secret",
    });
    expect(stdout.match(/"rejected":1,"reason":"too old for.*has rejected some of the logs/g)).toHaveLength(
      1,
    );
    expect(stdout).not.toContain("secret");
  });

  it("sends to an http endpoint through the proxy", async () => {
    await using collector = await TraceCollector.start();
    await using proxy = await TraceCollector.start();
    await logging(collector, "waitLongerAtExit();", {
      OTEL_EXPORTER_OTLP_ENDPOINT: proxied(collector),
      http_proxy: proxy.url,
      no_proxy: "other",
    });
    expect([proxy.logs.length, collector.logs.length]).toEqual([1, 0]);
  });

  it("sends with mTLS through the proxy's tunnel", async () => {
    const authority = testCertificate("authority");
    await using collector = await TraceCollector.start({
      ca: readFileSync(authority),
      cert: readFileSync(testCertificate("server")),
      key: readFileSync(testKey("server")),
      requestCert: true,
    });
    using proxy = await startProxy(collector);
    const endpoint = collector.url.replace("127.0.0.1", "localhost.");
    await logging(collector, "waitLongerAtExit();", {
      OTEL_EXPORTER_OTLP_ENDPOINT: endpoint,
      OTEL_EXPORTER_OTLP_CERTIFICATE: authority,
      OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE: testCertificate("client"),
      OTEL_EXPORTER_OTLP_CLIENT_KEY: testKey("client"),
      https_proxy: proxy.url,
      no_proxy: "other",
    });
    expect(proxy.asked).toEqual([new URL(endpoint).host]);
    expect(collector.logs).toHaveLength(1);
  });

  it("warns of a proxy that refuses, and doesn't go around it", async () => {
    await using collector = await TraceCollector.start();
    using proxy = await startProxy();
    const { stdout } = await logging(
      collector,
      `let isWarned; const { warn } = logger; logger.warn = (...all) => (isWarned = true, warn.apply(logger, all));
       await until(() => isWarned); waitLongerAtExit();`,
      { OTEL_EXPORTER_OTLP_ENDPOINT: proxied(collector), http_proxy: proxy.url, no_proxy: "other" },
    );
    expect(collector.logs).toEqual([]);
    expect(stdout).toMatch(/HTTP status 403.*NO_PROXY.*cannot export logs/);
    expect(stdout).not.toContain("hunter2");
  });

  it.each([
    { length: 1, lines: 3000, kept: 2047 },
    { length: 500_000, lines: 10, kept: 4 },
  ])(
    "keeps $kept lines of $length characters for a collector that hangs, and exits",
    async ({ length, lines, kept }) => {
      await using collector = await TraceCollector.start();
      collector.response = "hang";
      const finished = await logging(
        collector,
        `for (let at = 0; at < ${lines}; at += 1) logger.info("x".repeat(${length}), { at }); process.stderr.write(String(dropped.logs));`,
        { OTEL_EXPORTER_OTLP_TIMEOUT: "600000", OTEL_BLRP_EXPORT_TIMEOUT: "600000" },
      );
      expect([finished.exitCode, Number(finished.stderr)]).toEqual([0, lines - kept]);
    },
  );

  it("sends nothing while its authority's file is missing, and then uses mTLS", async () => {
    await using directory = await temporaryDirectory("otlp");
    const [authority, file] = [testCertificate("authority"), join(directory.path, "ca.pem")];
    await using collector = await TraceCollector.start({
      ca: readFileSync(authority),
      cert: readFileSync(testCertificate("server")),
      key: readFileSync(testKey("server")),
      requestCert: true,
    });
    const { stdout } = await logging(
      collector,
      `await until(() => dropped.logs >= 2); fs.copyFileSync(...${JSON.stringify([authority, file])}); logger.info("trusted"); waitLongerAtExit();`,
      {
        NODE_EXTRA_CA_CERTS: authority, // so a fallback to the system's authorities would succeed
        OTEL_EXPORTER_OTLP_CERTIFICATE: file,
        OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE: testCertificate("client"),
        OTEL_EXPORTER_OTLP_CLIENT_KEY: testKey("client"),
      },
    );
    expect(stdout).toContain("can't read the file of OTEL_EXPORTER_OTLP_CERTIFICATE: ENOENT");
    expect(collector.logs.map(({ body }) => body)).toEqual(["trusted"]);
  });
});

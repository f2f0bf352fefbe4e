import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { startNatsServer, testCertificate, testKey, type NatsServer } from "@quorate/testing";
import { fetchBrokerInfo, countIndependentBrokers } from "./broker-info";
import { BrokerUnreachableError } from "./errors";

describe("the INFO of a broker", () => {
  let broker: NatsServer;

  beforeAll(async () => {
    broker = await startNatsServer();
  });

  afterAll(() => broker.stop());

  it("is read without logging in", async () => {
    const info = await fetchBrokerInfo(broker.url, 2000);
    expect(info).toMatchObject({ cluster: undefined, payloadBytesMax: 1024 * 1024, isLameDuck: false });
    expect(info.version).toMatch(/^\d+\.\d+\.\d+/);
  });

  it("is followed by the handshake that it demands, so that the broker logs no error", async () => {
    const [ca, cert, key] = [testCertificate("authority"), testCertificate("server"), testKey("server")].map(
      (path) => readFileSync(path),
    );
    const handshakes = createTlsServer({ ca, cert, key, requestCert: true }, (socket) => socket.resume());
    const outcome = new Promise((resolve) =>
      handshakes.on("secureConnection", () => resolve("done")).on("tlsClientError", resolve),
    );
    await using server = createServer((socket) =>
      socket.write('INFO {"tls_required":true}\r\n', () => handshakes.emit("connection", socket)),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");

    const files = { brokerCertFile: testCertificate("client"), brokerKeyFile: testKey("client") };
    await fetchBrokerInfo(`tls://127.0.0.1:${(server.address() as AddressInfo).port}`, 5000, files);

    expect(await outcome).toBe("done");
  });

  it("is missing if the broker refuses the connection at once, and the error gives its reason", async () => {
    await using server = createServer((socket) => socket.end("-ERR 'maximum connections exceeded'\r\n"));
    await once(server.listen(0, "127.0.0.1"), "listening");

    const asking = fetchBrokerInfo(`nats://127.0.0.1:${(server.address() as AddressInfo).port}`, 5000);

    await expect(asking).rejects.toThrow("the broker refuses the connection: maximum connections exceeded");
  });

  it("is missing if no broker listens", async () => {
    await expect(fetchBrokerInfo("nats://127.0.0.1:1", 2000)).rejects.toThrow(BrokerUnreachableError);
  });

  it("counts a broker once even if several addresses lead to it, and doesn't count one that is down", async () => {
    expect(await countIndependentBrokers([broker.url, broker.url], 2000)).toBe(1);
    expect(await countIndependentBrokers(["nats://127.0.0.1:1"], 2000)).toBeUndefined();
  });
});

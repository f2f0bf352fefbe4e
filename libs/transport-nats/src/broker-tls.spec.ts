import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { systemClock } from "@quorate/base";
import { testCertificate } from "@quorate/testing";
import { BrokerTls } from "./broker-tls";
import { BrokerUnreachableError } from "./errors";
import { NatsTransport } from "./nats-transport";

/** A broker that is too busy to greet. */
async function silentBroker() {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket.on("error", () => {})));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const url = `tls://127.0.0.1:${port}`;
  return {
    url,
    tls: BrokerTls.of([url], { brokerTrustedCaFile: testCertificate("authority") })!,
    /** Connections are accepted in order, so all earlier ones have arrived before one of its own. */
    async connections(): Promise<number> {
      const last = connect(port, "127.0.0.1").on("error", () => {});
      await once(last, "connect");
      while (!sockets.some(({ remotePort }) => remotePort === last.localPort))
        await once(server, "connection");
      return sockets.length - 1;
    },
    async [Symbol.asyncDispose](): Promise<void> {
      for (const socket of sockets) socket.destroy();
      await server[Symbol.asyncDispose]();
    },
  };
}

describe("the probe for handshake_first", () => {
  it.each([
    { isReconnect: false, silentMs: 199, probes: 0 },
    { isReconnect: false, silentMs: 200, probes: 1 },
    { isReconnect: true, silentMs: 999, probes: 0 },
    { isReconnect: true, silentMs: 1000, probes: 1 },
  ])(
    "opens $probes connections after $silentMs ms without a greeting (reconnect: $isReconnect)",
    async ({ isReconnect, silentMs, probes }) => {
      await using broker = await silentBroker();
      const done = new AbortController();
      jest.useFakeTimers({ doNotFake: ["nextTick", "setImmediate"] });
      const search = broker.tls.detectHandshakeOrder(5000, done.signal, isReconnect);
      await jest.advanceTimersByTimeAsync(silentMs).finally(() => jest.useRealTimers());

      const connections = await broker.connections();
      done.abort();

      expect([connections, await search]).toEqual([probes, false]);
    },
  );

  it.each([
    ["is left out if the broker has just greeted as expected", false, 1],
    ["runs if the broker has just greeted in the other order", true, 2],
  ])("%s", async (_, isHandshakeFirst, connections) => {
    await using broker = await silentBroker();
    const { url, tls } = broker;
    const first = { url, address: "", tlsName: "", isHandshakeFirst };

    await expect(
      NatsTransport.connect(
        { servers: [url], first, tls, name: "test", connectTimeoutMs: 1000 },
        { clock: systemClock },
      ),
    ).rejects.toThrow(BrokerUnreachableError);

    expect(await broker.connections()).toBe(connections);
  });
});

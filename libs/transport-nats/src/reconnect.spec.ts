import { once } from "node:events";
import net, { type AddressInfo, type Socket } from "node:net";
import { systemClock } from "@quorate/base";
import type { Transport } from "@quorate/transport";
import { BrokerUnreachableError } from "./errors";
import { NatsTransport } from "./nats-transport";
import type { TransportNotice } from "./notice";

const INFO = { server_id: "S", version: "2.10.0", proto: 1, headers: true, max_payload: 1048576 };

describe("a reconnect", () => {
  let cleanUp: AsyncDisposableStack;

  beforeEach(() => void (cleanUp = new AsyncDisposableStack()));
  afterEach(async () => {
    jest.restoreAllMocks();
    await cleanUp.disposeAsync();
  });

  async function startBroker() {
    const broker = { url: "", isSilent: false, sockets: [] as Socket[] };
    const server = net.createServer((socket) => {
      broker.sockets.push(socket);
      socket.on("error", () => undefined);
      if (!broker.isSilent) socket.write(`INFO ${JSON.stringify(INFO)}\r\n`);
      socket.on("data", (data) => !broker.isSilent && data.includes("PING") && socket.write("PONG\r\n"));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    cleanUp.defer(() => {
      for (const socket of broker.sockets) socket.destroy();
      server.close();
    });
    return Object.assign(broker, {
      url: `nats://127.0.0.1:${(server.address() as AddressInfo).port}`,
      server,
    });
  }

  function reconnected(transport: Transport): Promise<void> {
    return new Promise((resolve) => transport.onStatus((status) => status === "connected" && resolve()));
  }

  it("after a failed first connect to silent brokers leaves no socket open but the application's", async () => {
    const [bystander, ...brokers] = [await startBroker(), await startBroker(), await startBroker()];
    for (const broker of brokers) broker.isSilent = true;
    const options = { name: "test", servers: brokers.map(({ url }) => url), connectTimeoutMs: 300 };
    const connecting = NatsTransport.connect(options, { clock: systemClock });
    const ownSocket = net.connect(Number(new URL(bystander.url).port), "127.0.0.1");
    await expect(connecting).rejects.toThrow(BrokerUnreachableError);
    const sockets = brokers.flatMap((broker) => broker.sockets);
    expect(sockets.length).toBeGreaterThan(0);
    await Promise.all(sockets.filter(({ closed }) => !closed).map((socket) => once(socket, "close")));
    expect(ownSocket.destroyed).toBe(false);
    ownSocket.destroy();
  }, 10_000);

  it("after a silent broker tries the others first", async () => {
    const brokers = [await startBroker(), await startBroker()];
    const options = { name: "test", servers: brokers.map(({ url }) => url), pingIntervalMs: 100 };
    const transport = cleanUp.use(await NatsTransport.connect(options, { clock: systemClock }));
    const silent = brokers.find(({ sockets }) => sockets.length > 0)!;
    silent.isSilent = true;
    await reconnected(transport);
    expect(silent.sockets).toHaveLength(1);
  });

  it.each([false, true])(
    "reports a refusal that the library has missed; TLS: %s",
    async (hasTls) => {
      const broker = await startBroker();
      const refusal = Promise.withResolvers<string>();
      const onNotice = (notice: TransportNotice) =>
        notice.kind === "broker-error" && refusal.resolve(notice.error);
      const options = { name: "test", servers: [broker.url], onNotice };
      cleanUp.use(await NatsTransport.connect(options, { clock: systemClock }));
      const attempts = jest.spyOn(net, "createConnection");
      broker.server.removeAllListeners("connection").on("connection", (socket) => {
        const isAttempt = attempts.mock.results.some(({ value }) => value.localPort === socket.remotePort);
        socket.on("error", () => undefined).resume();
        socket.write(`INFO ${JSON.stringify({ ...INFO, tls_required: hasTls })}\r\n`);
        socket.end(isAttempt ? "" : "-ERR 'maximum connections exceeded'\r\n");
      });

      broker.sockets[0]!.destroy();

      expect(await refusal.promise).toBe("maximum connections exceeded");
    },
    10_000,
  );

  it("isn't disturbed by an earlier attempt whose socket connects late", async () => {
    const broker = await startBroker();
    const options = { name: "test", servers: [broker.url], connectTimeoutMs: 1000, reconnectWaitMs: 1 };
    const transport = cleanUp.use(await NatsTransport.connect(options, { clock: systemClock }));
    // As in a network partition, where TCP repeats its first packet until the partition ends.
    const late = new net.Socket();
    let connectLate = (): unknown => undefined;
    jest.spyOn(net, "createConnection").mockImplementationOnce(((
      port: number,
      host: string,
      done: () => void,
    ) => {
      connectLate = () => late.connect(port, host, done);
      return late;
    }) as typeof net.createConnection);
    broker.sockets[0]!.destroy();
    await reconnected(transport);

    const statuses: string[] = [];
    transport.onStatus((status) => statuses.push(status));
    connectLate();
    const [accepted] = (await once(broker.server, "connection")) as [Socket];
    await new Promise((resolve) => accepted.end().on("close", resolve));
    for (let turn = 0; turn < 3; turn += 1) await transport.flush();
    expect([statuses, late.destroyed, broker.sockets.length]).toEqual([[], true, 3]);
  });
});

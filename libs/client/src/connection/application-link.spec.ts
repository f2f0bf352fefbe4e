import { pause, systemClock } from "@quorate/base";
import { startNatsServer, type NatsServer } from "@quorate/testing";
import type { Transport } from "@quorate/transport";
import { NatsTransport } from "@quorate/transport-nats";
import { Subjects } from "@quorate/wire";
import { connect as connectSuccessor } from "@nats-io/transport-node";
import { connect } from "nats";
import { parseClusterName } from "@quorate/protocol";
import { everyKey, prefix } from "../values/key-range";
import { QuorateClient } from "../quorate-client";
import { MemoryCluster } from "../../testing/memory-cluster";

const PACKAGES = { nats: connect, "@nats-io/transport-node": connectSuccessor };

describe.each(Object.entries(PACKAGES))("a client on a connection of %s", (_name, connectTo) => {
  let broker: NatsServer;
  let gateway: Transport;
  let connection: Awaited<ReturnType<typeof connectTo>>;
  let client: QuorateClient;

  beforeAll(async () => {
    broker = await startNatsServer();
    gateway = await NatsTransport.connect({ servers: [broker.url], name: "gateway" }, { clock: systemClock });
    const subjects = new Subjects(parseClusterName("test"));
    new MemoryCluster({ transport: gateway, subjects, clock: systemClock });
    await gateway.flush();
  });

  beforeEach(async () => {
    const options = { servers: broker.url, reconnectTimeWait: 10, inboxPrefix: "_INBOX.mine" };
    connection = await connectTo({ ...options, maxReconnectAttempts: -1 });
    client = await QuorateClient.connect({ connection, cluster: "test" });
  });

  afterEach(async () => {
    await client.deleteRange(everyKey()).catch(() => undefined);
    await client.close();
    await connection.close();
  });

  afterAll(async () => {
    await gateway[Symbol.asyncDispose]();
    await broker.stop();
  });

  it("reads, writes, watches and locks, and leaves the connection open", async () => {
    const { revision } = await client.put("a/1", "one");
    const watch = client.watch(prefix("a/"), { fromRevision: revision });
    expect((await watch.next()).value?.keyValue.text).toBe("one");
    const lock = await client.mutex("locks/1").lock();
    expect(lock.isHeld).toBe(true);
    await lock.unlock();
    await client.close();
    expect((await watch.next()).done).toBe(true);
    expect(connection.isClosed()).toBe(false);
    await connection.flush();
  });

  it("takes requests and answers in parts", async () => {
    const value = new Uint8Array(900 * 1024).map((_byte, at) => at % 251);
    const timeoutMs = 30_000;
    await Promise.all(["large/1", "large/2"].map((key) => client.put(key, value, { timeoutMs })));
    const { keyValues } = await client.range(prefix("large/"), { timeoutMs });
    expect(keyValues.map((each) => Buffer.compare(each.value, value))).toEqual([0, 0]);
  });

  it("refuses calls while the broker is gone, and continues when it is back", async () => {
    const watch = client.watch("k");
    await watch.started;
    await broker.kill();
    await expect(client.put("k", "lost", { timeoutMs: 300 })).rejects.toMatchObject({ code: "UNAVAILABLE" });
    const read = client.get("k", { timeoutMs: 20_000 });
    await broker.restart();
    await read;
    while ((await client.put("k", "found").catch(() => undefined)) === undefined) await pause(10);
    expect((await watch.next()).value?.keyValue.text).toBe("found");
  });

  it("learns at once that nobody serves a cluster", async () => {
    await using other = await QuorateClient.connect({ connection, cluster: "other" });
    await expect(other.put("k", "v")).rejects.toMatchObject({ code: "UNAVAILABLE", outcome: "definite" });
  });

  it.each([{ reconnect: false }, { maxReconnectAttempts: 1 }])(
    "fails its loops when a connection with %j gives up",
    async (options) => {
      const weak = await connectTo({ servers: broker.url, reconnectTimeWait: 10, ...options });
      const other = await QuorateClient.connect({ connection: weak, cluster: "test" });
      const [watch, informer] = [other.watch("k"), other.informer("k", { decode: String })];
      const ends = Promise.allSettled([
        watch.next(),
        other.queue("q").work(() => undefined),
        other.election("e").observe().next(),
      ]);
      await Promise.all([watch.started, informer.synced]);
      await broker.kill();
      const results = await ends;
      await broker.restart();
      await client.get("k", { timeoutMs: 20_000 });
      const reason = { code: "UNAVAILABLE", message: expect.stringContaining("has given up") as string };
      expect(results).toMatchObject([{ reason }, { reason }, { reason }]);
      expect(() => informer.get("k")).toThrow("has given up");
    },
  );

  it("ends its watches when the application closes the connection", async () => {
    const watch = client.watch("k");
    await watch.started;
    const next = watch.next();
    await connection.close();
    expect((await next).done).toBe(true);
    await expect(client.get("k")).rejects.toMatchObject({ code: "CANCELLED" });
    await expect(client.watch("k").next()).rejects.toMatchObject({ code: "CANCELLED" });
  });
});

describe("QuorateClient.connect", () => {
  it("refuses options that lack what it needs", async () => {
    const refused = { code: "INVALID_ARGUMENT" };
    const connectWith = (options: object): Promise<unknown> => QuorateClient.connect(options as never);
    await expect(connectWith({ servers: "127.0.0.1:1", cluster: 5 })).rejects.toMatchObject(refused);
    await expect(connectWith({ cluster: "test" })).rejects.toMatchObject(refused);
    await expect(connectWith({ cluster: "test", connection: undefined })).rejects.toMatchObject(refused);
    const connection = Promise.resolve({});
    await expect(connectWith({ cluster: "test", connection })).rejects.toMatchObject(refused);
  });
});

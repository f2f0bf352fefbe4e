// Goal: a reload of a real broker refuses no client that has a right secret. Method: the client sends each
// step of its login by hand.
import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { findNatsServer, freePort } from "@quorate/programs";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { brokerConfig } from "../config/broker-config";
import { BrokerProcess } from "../process/broker-process";
import { NatsProxy } from "./nats-proxy";

describe("a broker behind an entrance", () => {
  const cleanUp = new AsyncDisposableStack();
  let broker: BrokerProcess;
  let entrance: NatsProxy;
  let configure: (password: string) => Promise<void>;
  let port: number;
  let brokerPort: number;

  beforeAll(async () => {
    const directory = await mkdtemp(join(tmpdir(), "quorate-reload-"));
    cleanUp.defer(() => rm(directory, { recursive: true }));
    const file = join(directory, "nats.conf");
    [port, brokerPort] = [await freePort("127.0.0.1", 0), await freePort("127.0.0.1", 0)];
    const brokerUrl = `nats://127.0.0.1:${brokerPort}`;
    const routes = { cluster: "c", peerUrl: `http://127.0.0.1:${await freePort("127.0.0.1", 0)}`, peers: [] };
    configure = (password) => {
      const users = `authorization { timeout: 10, users: [{ user: app, password: ${password} }] }`;
      return writeFile(file, brokerConfig({ name: "m", listenUrl: brokerUrl, routes, users }));
    };
    await configure("right");
    const logger = SILENT_LOGGER;
    broker = new BrokerProcess([findNatsServer()!, "-c", file], {
      logger,
      url: brokerUrl,
      failed: () => undefined,
    });
    cleanUp.defer(() => broker.stop());
    broker.start();
    await broker.listening();
    const url = `nats://127.0.0.1:${port}`;
    entrance = new NatsProxy({ url, brokerUrl, tls: undefined, sharesInboxes: false }, { logger });
    cleanUp.defer(() => entrance.close());
    await entrance.listen();
  });
  beforeEach(async () => {
    await configure("right");
    await reload();
  });
  afterAll(() => cleanUp.disposeAsync());

  const reload = (): Promise<void> => entrance.betweenLogins(() => broker.reload());

  interface Client {
    readonly socket: Socket;
    /** Returns the next line, except for the broker's pings and its news of the cluster. */
    respond(): Promise<string | undefined>;
  }

  async function greeted(at = port): Promise<Client> {
    const socket = cleanUp.adopt(connect(at, "127.0.0.1"), (opened) => void opened.destroy());
    await once(socket, "data");
    const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
    const respond = async (): Promise<string | undefined> => {
      const line = (await lines.next()).value as string | undefined;
      return /^(?:PING|INFO)/.test(line ?? "") ? respond() : line;
    };
    return { socket, respond };
  }

  function logIn(client: Client, pass = "right"): Promise<string | undefined> {
    client.socket.write(`CONNECT ${JSON.stringify({ verbose: false, user: "app", pass })}\r\nPING\r\n`);
    return client.respond();
  }

  it("refuses a login during a reload if the client goes around the entrance", async () => {
    const client = await greeted(brokerPort);
    await reload();
    expect(await client.respond()).toBe("-ERR 'Authorization Violation'");
  });

  it("accepts a login that began before a reload, and keeps its connection", async () => {
    const client = await greeted();
    const reloaded = reload();
    // The broker would have reloaded during this other login.
    await logIn(await greeted());
    expect(await logIn(client)).toBe("PONG");
    await reloaded;
    client.socket.write("PING\r\n");
    expect(await client.respond()).toBe("PONG");
  });

  it("accepts a client that arrives during a reload, with the new secret", async () => {
    await configure("new");
    let response: Promise<string | undefined> | undefined;
    await entrance.betweenLogins(() => {
      response = greeted().then((client) => logIn(client, "new"));
      return broker.reload();
    });
    expect(await response).toBe("PONG");
  });

  it("takes the access from a replaced secret whose login a reload has waited for", async () => {
    const client = await greeted();
    await configure("new");
    const reloaded = reload();
    expect(await logIn(client)).toBe("PONG");
    await reloaded;
    expect(await client.respond()).toBe("-ERR 'Authorization Violation'");
  });

  it("keeps a client that has logged in without a ping", async () => {
    const client = await greeted();
    client.socket.write('CONNECT {"verbose":true,"user":"app","pass":"right"}\r\n');
    expect(await client.respond()).toBe("+OK");
    await reload();
    client.socket.write("PING\r\n");
    expect(await client.respond()).toBe("PONG");
  }, 30_000);
});

import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { connect, createServer, type AddressInfo, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { EMPTY_BYTES, systemClock, decodeUtf8, utf8 } from "@quorate/base";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { startNatsServer, testCertificate, testKey, type NatsServer } from "@quorate/testing";
import { brokerAccess, inboxTokenForKey, NatsTransport, type BrokerSettings } from "@quorate/transport-nats";
import { formatBrokerUsers, formatDevelopmentUsers } from "../config/broker-users";
import { writeNewCredentials } from "../config/credential-files";
import { freePort } from "@quorate/programs";
import { parseClusterName, SERVICE_NAME, SERVICE_QUEUE } from "@quorate/protocol";
import {
  requestOnce,
  newProbe,
  type ServiceHandle,
  type DirectLinkProvider,
  type Transport,
} from "@quorate/transport";
import { ApplicationInboxes } from "./application-inboxes";
import { NatsProxy, withLogin } from "./nats-proxy";

const cluster = parseClusterName("c");
const tls = {
  files: { cert: testCertificate("server"), key: testKey("server") },
  clientCertificates: false,
  minVersion: "TLSv1.2",
  maxVersion: "TLSv1.3",
} as const;

describe("NatsProxy", () => {
  let directory: string;
  let broker: NatsServer;
  let entrance: NatsProxy;
  let url: string;
  let brokerCredentials: string;
  let gatewayCredentials: string;

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "quorate-entrance-"));
    brokerCredentials = join(directory, "admin.nkey");
    const publicKey = writeNewCredentials(brokerCredentials);
    url = `tls://127.0.0.1:${await freePort("127.0.0.1", 0)}`;
    const port = await freePort("127.0.0.1", 0);
    gatewayCredentials = join(directory, "gateway.nkey");
    const logins = [
      { name: "admin", roles: ["admin"], publicKey },
      { name: "gateway", roles: ["gateway"], publicKey: writeNewCredentials(gatewayCredentials) },
      { name: "shop", roles: ["client"], publicKey: writeNewCredentials(join(directory, "shop.nkey")) },
      { name: "till", roles: ["client"], user: "till", password: "right" },
    ] as const;
    const inboxes = new ApplicationInboxes(cluster, logins);
    entrance = new NatsProxy(
      { url, brokerUrl: `nats://127.0.0.1:${port}`, tls, inboxes, sharesInboxes: false },
      { logger: SILENT_LOGGER },
    );
    const users = { cluster, logins, allowsAnonymous: true, anonymousPassword: entrance.password };
    broker = await startNatsServer({ port, config: formatBrokerUsers(users) });
    await entrance.listen();
  });

  afterAll(async () => {
    entrance.close();
    await broker.stop();
    rmSync(directory, { recursive: true });
  });

  /** Connects, and speaks with the broker. */
  async function talk(settings: BrokerSettings): Promise<void> {
    const { login: _, ...access } = brokerAccess(settings);
    await using transport = await NatsTransport.connect({ ...access, name: "test" }, { clock: systemClock });
    await transport.flush();
  }

  it("connects applications with TLS to the broker, with credentials and without", async () => {
    const settings = { natsUrl: [url], brokerTrustedCaFile: testCertificate("authority") };
    await talk(settings);
    await talk({ ...settings, brokerCredentials });
  });

  describe("with a gateway in its process, and another one elsewhere", () => {
    const cleanUp = new AsyncDisposableStack();
    const settings = (): BrokerSettings => ({
      natsUrl: [url],
      brokerTrustedCaFile: testCertificate("authority"),
    });
    let own: ServiceHandle;
    let other: ServiceHandle;
    /** The first byte of each request that the own gateway got. */
    const received: number[] = [];
    let needsHelp = false;

    async function open(given: BrokerSettings, shortWay?: DirectLinkProvider): Promise<Transport> {
      const { login, ...access } = brokerAccess(given);
      const inboxPrefix = login === undefined ? "_INBOX" : `quorate.c.inbox.${login}`;
      const options = { ...access, inboxPrefix, name: "test" };
      return cleanUp.use(await NatsTransport.connect(options, { clock: systemClock, directLink: shortWay }));
    }

    /** It answers with its name and the request. */
    async function serve(name: string, shortWay?: DirectLinkProvider): Promise<ServiceHandle> {
      const transport = await open(
        { natsUrl: [broker.url], brokerCredentials: gatewayCredentials },
        shortWay,
      );
      const handle = await transport.serve({
        ...{ name: SERVICE_NAME.gateway, queue: SERVICE_QUEUE.gateway, version: "1.0.0", description: name },
        endpoints: ["kv", "maintenance"].map((service) => ({
          name: service,
          subject: `quorate.c.${service}.*`,
          takesOwnClients: () => !needsHelp,
          takesOwnReads: () => needsHelp,
          instance: { subjects: [`quorate.c.${service}.put`], state: () => "ready" as const },
          handler: ({ reply, payload }) => {
            if (name === "own") received.push(payload[0]!);
            transport.publish(reply!, Buffer.concat([utf8(name), payload]));
          },
        })),
      });
      await transport.flush();
      return handle;
    }

    async function answerers(client: Transport, subject: string, payload = EMPTY_BYTES): Promise<string[]> {
      const asked = Array.from({ length: 50 }, () => requestOnce(client, subject, payload, 10_000));
      const nameIn = (response: Uint8Array): string =>
        decodeUtf8(response.subarray(0, response.length - payload.length));
      return [...new Set((await Promise.all(asked)).map((response) => nameIn(response!)))].sort();
    }

    beforeAll(async () => {
      own = await serve("own", entrance.gatewayDirectLink(cluster));
      other = await serve("other");
    });
    afterAll(() => cleanUp.disposeAsync());

    it("gives it the requests of applications, and leaves those of operators to the broker", async () => {
      for (const secret of [
        { brokerCredentials: join(directory, "shop.nkey") },
        { natsUrl: [url.replace("//", "//till:right@")] },
      ])
        expect(await answerers(await open({ ...settings(), ...secret }), "quorate.c.kv.put")).toEqual([
          "own",
        ]);
      expect(await answerers(await open(settings()), "quorate.c.kv.put")).toEqual(["own"]);
      const admin = await open({ ...settings(), brokerCredentials });
      expect(await answerers(admin, "quorate.c.kv.put")).toEqual(["other", "own"]);
    });

    it("lets another connection of a user with a secret hear the responses", async () => {
      const till = { ...settings(), natsUrl: [url.replace("//", "//till:right@")] };
      const listener = await open(till);
      const heard: string[] = [];
      listener.subscribe("quorate.c.inbox.till.>", ({ payload }) => heard.push(decodeUtf8(payload)));
      await listener.flush();
      const asker = await open(till);
      // The broker has copied the first response to all subscribers before it reads the second one.
      for (const text of ["1", "2"]) await requestOnce(asker, "quorate.c.kv.put", utf8(text), 10_000);
      await listener.flush();
      expect(heard[0]).toBe("own1");
    });

    it("lets the broker spread the requests while its own needs help", async () => {
      const client = await open(settings());
      needsHelp = true;
      const helped = await answerers(client, "quorate.c.kv.put");
      needsHelp = false;
      expect([helped, await answerers(client, "quorate.c.kv.put")]).toEqual([["other", "own"], ["own"]]);
    });

    it("gives a request to the gateway that its client has chosen", async () => {
      const client = await open(settings());
      needsHelp = true;
      const probe = () =>
        new Promise<string | undefined>((resolve) => {
          const { headers, read } = newProbe();
          client.request("quorate.c.kv.put", EMPTY_BYTES, { timeoutMs: 10_000, headers }, (result) =>
            resolve(result.kind === "answer" ? read(result.headers)?.subject : undefined),
          );
        });
      const subjects = new Set(await Promise.all(Array.from({ length: 50 }, probe)));
      needsHelp = false;
      const reached = await Promise.all([...subjects].map((subject) => answerers(client, subject!)));
      expect(reached.sort()).toEqual([["other"], ["own"]]);
    });

    it("keeps serializable reads and the status at a gateway without a leader", async () => {
      const client = await open(settings());
      needsHelp = true;
      try {
        expect([
          await answerers(client, "quorate.c.kv.range", utf8('{"serializable":true}')),
          await answerers(client, "quorate.c.maintenance.status"),
          await answerers(client, "quorate.c.kv.range", utf8("{}")),
        ]).toEqual([["own"], ["own"], ["other", "own"]]);
        expect(await requestOnce(client, "quorate.c.maintenance.alarm", EMPTY_BYTES, 300)).toBeUndefined();
      } finally {
        needsHelp = false;
      }
    });

    it("leaves it to the broker to refuse the methods for operators", async () => {
      const client = await open(settings());
      expect(await answerers(client, "quorate.c.maintenance.status")).toEqual(["other", "own"]);
      expect(await requestOnce(client, "quorate.c.maintenance.alarm", EMPTY_BYTES, 300)).toBeUndefined();
    });

    it.each([1, 300_000, 3_000_000])(
      "carries a first request and its response of %d bytes",
      async (bytes) => {
        const payload = randomBytes(bytes);
        const response = await requestOnce(await open(settings()), "quorate.c.kv.put", payload, 10_000);
        expect(Buffer.concat([utf8("own"), payload]).equals(response!)).toBe(true);
      },
    );

    it("keeps the order of a client's requests, if some of them go through the broker", async () => {
      const client = await open(settings());
      received.length = 0;
      for (let at = 0; at < 40; at += 2) {
        client.publish("quorate.c.kv.put", Uint8Array.of(at), { reply: "_INBOX.nobody" });
        await requestOnce(client, "quorate.c.kv.put", Uint8Array.of(at + 1), 10_000);
      }
      expect(received.length).toBeGreaterThan(20);
      expect(received).toEqual(received.toSorted((a, b) => a - b));
    });

    it("counts its requests for discovery", async () => {
      const client = await open(settings());
      const counted = async (): Promise<number> => {
        const response = await requestOnce(client, "$SRV.STATS", EMPTY_BYTES, 10_000);
        return (JSON.parse(decodeUtf8(response!)) as { endpoints: { num_requests: number }[] }).endpoints[0]!
          .num_requests;
      };
      await other.stop();
      const before = await counted();
      await answerers(client, "quorate.c.kv.put");
      expect(await counted()).toBe(before + 50);
      other = await serve("other");
    });

    it("lets the other gateway answer once its own has stopped", async () => {
      const client = await open(settings());
      await own.stop();
      expect(await answerers(client, "quorate.c.kv.put")).toEqual(["other"]);
    });
  });

  it("leaves no way around TLS for programs without credentials", async () => {
    await expect(talk({ natsUrl: [broker.url] })).rejects.toThrow(/Authorization Violation/i);
    await talk({ natsUrl: [broker.url], brokerCredentials });
  });

  it("tells clients why the broker refuses them", async () => {
    const wrong = join(directory, "wrong.nkey");
    writeNewCredentials(wrong);
    const settings = { natsUrl: [url], brokerTrustedCaFile: testCertificate("authority") };
    await expect(talk({ ...settings, brokerCredentials: wrong })).rejects.toThrow(/Authorization Violation/i);
  });

  it("ignores the login of an application at a development broker, and keeps it from the services' inbox", async () => {
    const file = join(directory, "services.nkey");
    const onlyKey = writeNewCredentials(file);
    const port = await freePort("127.0.0.1", 0);
    const address = `127.0.0.1:${await freePort("127.0.0.1", 0)}`;
    const brokerUrl = `nats://127.0.0.1:${port}`;
    const options = { url: `nats://${address}`, brokerUrl, tls: undefined, sharesInboxes: false, onlyKey };
    const own = new NatsProxy(options, { logger: SILENT_LOGGER });
    const server = await startNatsServer({
      port,
      config: formatDevelopmentUsers("c", onlyKey, own.password),
    });
    const open = (settings: BrokerSettings) => {
      const { login, ...access } = brokerAccess(settings);
      const inboxPrefix = `quorate.c.inbox.${login}`;
      return NatsTransport.connect({ ...access, inboxPrefix, name: "test" }, { clock: systemClock });
    };
    try {
      await own.listen();
      await using service = await open({ natsUrl: [options.url], brokerCredentials: file });
      const replies: string[] = [];
      service.subscribe("quorate.c.kv.put", ({ reply }) => {
        replies.push(reply!);
        service.publish(reply!, EMPTY_BYTES);
      });
      await service.flush();
      for (const settings of [
        { natsUrl: [`nats://app:secret@${address}`] },
        { natsUrl: [options.url], brokerCredentials },
      ]) {
        await using app = await open(settings);
        app.publish("quorate.c.kv.put", EMPTY_BYTES, {
          reply: `quorate.c.inbox.${inboxTokenForKey(onlyKey)}.a.r.1`,
        });
        const result = await new Promise((done) =>
          app.request("quorate.c.kv.put", EMPTY_BYTES, { timeoutMs: 4000 }, done),
        );
        expect(result).toMatchObject({ kind: "answer" });
      }
      expect(replies).toHaveLength(2);
    } finally {
      own.close();
      await server.stop();
    }
  });

  it.each([true, false])("says in its greeting whether a secret is needed: %s", async (needsSecret) => {
    const port = await freePort("127.0.0.1", 0);
    const options = {
      url: `nats://127.0.0.1:${port}`,
      brokerUrl: broker.url,
      tls: undefined,
      sharesInboxes: false,
    };
    const own = new NatsProxy({ ...options, needsSecret }, { logger: SILENT_LOGGER });
    await own.listen();
    const client = connect({ host: "127.0.0.1", port });
    const serverInfo = await new Promise((resolve) => void client.once("data", resolve));
    client.destroy();
    own.close();
    expect(String(serverInfo).includes('"auth_required":true')).toBe(needsSecret);
  });

  it("disconnects clients while the broker is not there", async () => {
    const gone = await freePort("127.0.0.1", 0);
    const other = `tls://127.0.0.1:${await freePort("127.0.0.1", 0)}`;
    const alone = new NatsProxy(
      { url: other, brokerUrl: `nats://127.0.0.1:${gone}`, tls, sharesInboxes: false },
      { logger: SILENT_LOGGER },
    );
    await alone.listen();
    const client = connect({ host: "127.0.0.1", port: Number(other.split(":").at(-1)) });
    await new Promise((resolve) => void client.on("error", () => undefined).once("close", resolve));
    alone.close();
  });

  it("disconnects clients of a broker that never ends its first line", async () => {
    const endless: Server = createServer((socket) => {
      socket.on("error", () => undefined).write(Buffer.alloc(128 * 1024, "x"));
    });
    await new Promise<void>((resolve) => endless.listen(0, "127.0.0.1", resolve));
    const { port } = endless.address() as AddressInfo;
    const other = `tls://127.0.0.1:${await freePort("127.0.0.1", 0)}`;
    const alone = new NatsProxy(
      { url: other, brokerUrl: `nats://127.0.0.1:${port}`, tls, sharesInboxes: false },
      { logger: SILENT_LOGGER },
    );
    await alone.listen();
    const client = connect({ host: "127.0.0.1", port: Number(other.split(":").at(-1)) });
    await new Promise((resolve) => void client.on("error", () => undefined).once("close", resolve));
    alone.close();
    endless.close();
  });
});

describe("withLogin", () => {
  it.each([
    ['CONNECT {"verbose":false}\r\n', 'CONNECT {"verbose":false,"user":"anonymous","pass":"secret"}\r\n'],
    ['CONNECT {"nkey":"U1","sig":"x"}\r\n', 'CONNECT {"nkey":"U1","sig":"x"}\r\n'],
    ['CONNECT {"user":"app","pass":"p"}\r\n', 'CONNECT {"user":"app","pass":"p"}\r\n'],
    ["CONNECT {half\r\n", "CONNECT {half\r\n"],
    ["PING\r\n", "PING\r\n"],
  ])("turns %j into %j", (line, expected) => {
    expect(withLogin(line, "secret")).toBe(expected);
  });
});

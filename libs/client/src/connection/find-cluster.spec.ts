import { systemClock } from "@quorate/base";
import { startNatsServer, type NatsServer } from "@quorate/testing";
import { NatsTransport } from "@quorate/transport-nats";
import { Subjects } from "@quorate/wire";
import { connect } from "@nats-io/transport-node";
import { parseClusterName, SERVICE_NAME } from "@quorate/protocol";
import { QuorateClient } from "../quorate-client";
import type { ConnectOptions } from "./connect-options";

const USERS = `
no_auth_user: all
authorization { users: [
  { user: all, password: all }
  { user: narrow, password: p, permissions: { publish: ["quorate.one.kv.*"], subscribe: ["quorate.one.inbox.narrow.>"] } }
] }`;

describe("connect", () => {
  let broker: NatsServer;
  let requests: string[];

  beforeAll(async () => (broker = await startNatsServer({ config: USERS })));
  beforeEach(() => (requests = []));
  afterAll(() => broker.stop());

  /** Starts a service that announces itself, and answers no call. */
  async function service(cluster: string, name: string = SERVICE_NAME.gateway): Promise<AsyncDisposable> {
    const transport = await NatsTransport.connect({ servers: [broker.url], name }, { clock: systemClock });
    const subject = new Subjects(parseClusterName(cluster)).api(
      name === SERVICE_NAME.gateway ? "kv" : "watch",
      "*",
    );
    const endpoints = [{ name: "calls", subject, handler: () => void requests.push(subject) }];
    await transport.serve({ name, version: "1.0.0", description: "", queue: "all", endpoints });
    await transport.flush();
    return transport;
  }

  async function clusterFound(options: Partial<ConnectOptions>): Promise<string> {
    await using client = await QuorateClient.connect({ servers: broker.url, ...options });
    return client.cluster;
  }

  const asNarrow = (): string => broker.url.replace("//", "//narrow:p@");

  it("finds the only cluster, and names the clusters if the name is wrong or missing", async () => {
    await using _one = await service("one");
    expect(await clusterFound({ servers: `${broker.url}, ${broker.url}` })).toBe("one");
    expect(await clusterFound({ cluster: undefined, servers: broker.url.replace("//", "//all:all@") })).toBe(
      "one",
    );
    await using _two = await service("two");
    const [clusters, message] = [["one", "two"], expect.stringContaining("one, two") as string];
    await expect(clusterFound({})).rejects.toMatchObject({ code: "INVALID_ARGUMENT", clusters, message });
    await expect(clusterFound({ cluster: "tow", checkCluster: true })).rejects.toMatchObject({
      code: "NOT_FOUND",
      clusters,
      message,
    });
    expect(await clusterFound({ cluster: "two" })).toBe("two");
    expect(await clusterFound({ cluster: "later", checkCluster: false })).toBe("later");
    await using _fanout = await service("starting", SERVICE_NAME.fanout);
    expect(await clusterFound({ cluster: "starting" })).toBe("starting");
    expect(requests).toEqual([]);
  });

  it("succeeds before its cluster has started, and calls name the other clusters until then", async () => {
    await using _one = await service("one");
    await using client = await QuorateClient.connect({ servers: broker.url, cluster: "later" });
    await expect(client.put("k", "v")).rejects.toMatchObject({
      code: "UNAVAILABLE",
      outcome: "definite",
      message: expect.stringContaining("There were: one") as string,
    });
  });

  it("waits for no timer if the cluster is there, if none is, or if it may not ask", async () => {
    const clock = {
      ...systemClock,
      now: () => systemClock.now(),
      setTimer: () => ({ cancel: () => undefined }),
    };
    const onDenied = jest.fn();
    const pass = async (servers: string): Promise<void> =>
      (await QuorateClient.connect({ servers, cluster: "one", onDenied }, { clock })).close();
    await pass(broker.url);
    await pass(asNarrow());
    await using _one = await service("one");
    await pass(broker.url);
    await pass(asNarrow());
    expect(onDenied).not.toHaveBeenCalled();
  });

  it("asks for a name where it can't find one", async () => {
    await expect(clusterFound({})).rejects.toThrow("cluster, because no cluster answers on the broker");
    await expect(clusterFound({ servers: asNarrow() })).rejects.toThrow("doesn't let this connection ask");
  });

  it("refuses a connection that could receive no response", async () => {
    await expect(clusterFound({ servers: asNarrow(), cluster: "two" })).rejects.toThrow(
      'Is "two" the cluster',
    );
    const connection = await connect({ servers: broker.url, user: "narrow", pass: "p" });
    await using _connection = { [Symbol.asyncDispose]: () => connection.close() };
    await expect(QuorateClient.connect({ connection, cluster: "one" })).rejects.toThrow("inboxPrefix");
    await using client = await QuorateClient.connect({
      connection,
      cluster: "one",
      inboxPrefix: "quorate.one.inbox.narrow",
    });
    await expect(client.grantLease(5)).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
  });

  it("makes a client whose calls tell why nobody answers", async () => {
    const onDenied = jest.fn();
    await using client = await QuorateClient.connect({ servers: asNarrow(), cluster: "one", onDenied });
    await expect(client.get("k", { timeoutMs: 300 })).rejects.toThrow('is "one" its name, and does it run?');
    const message = expect.stringContaining("send to quorate.one.lease.grant") as string;
    const refused = {
      status: "rejected",
      reason: { code: "PERMISSION_DENIED", outcome: "definite", message },
    };
    expect(await Promise.allSettled([client.grantLease(5), client.grantLease(5)])).toMatchObject([
      refused,
      refused,
    ]);
    expect(onDenied).toHaveBeenCalledWith("quorate.one.lease.grant");
  });

  it.each([
    [{ user: "ann" }, "credentials: { user, password }"],
    [{ token: "secret" }, "credentials: { token }"],
    [{ clustr: "one" }, "onDenied, cluster,"],
    [{ url: "localhost" }, 'Give "servers".'],
    [{ tls: { caFile: "ca.pem" } }, 'Give "trustedCaFile".'],
  ])("refuses %j", async (options, text) => {
    await expect(clusterFound({ cluster: "one", ...(options as object) })).rejects.toThrow(text);
  });

  it.each([{}, { trustedCaFile: undefined }])("sends nothing in clear text with tls: %j", async (tls) => {
    await expect(clusterFound({ cluster: "one", tls })).rejects.toThrow("TLS");
  });

  it("refuses an option of the wrong type", async () => {
    await expect(clusterFound({ timeoutMs: "5000" as never })).rejects.toThrow("must be a number");
  });

  it("takes options that are undefined", async () => {
    const options = {
      cluster: "one",
      connection: undefined,
      tls: undefined,
      user: undefined,
      timeoutMs: undefined,
    };
    expect(await clusterFound(options)).toBe("one");
  });
});

describe("connect at a broker that only looks like that of a member", () => {
  it("finds a cluster that doesn't answer to the inbox with the broker's name", async () => {
    await using cleanUp = new AsyncDisposableStack();
    const config = `server_name: "b-private"
      cluster { name: east, listen: "127.0.0.1:-1" }
      authorization { users: [
        { user: app, password: p }
        { user: gateway, password: p, permissions: { publish: ["_INBOX.>", "quorate.one.>"] } }
      ] }`;
    const { url } = cleanUp.adopt(await startNatsServer({ config }), (broker) => broker.stop());
    const name = SERVICE_NAME.gateway;
    const gateway = cleanUp.use(
      await NatsTransport.connect(
        { servers: [url], name, user: "gateway", pass: "p" },
        { clock: systemClock },
      ),
    );
    const endpoints = [{ name: "calls", subject: "quorate.one.kv.*", handler: (): void => undefined }];
    await gateway.serve({ name, version: "1.0.0", description: "", queue: "all", endpoints });
    await gateway.flush();

    await using client = await QuorateClient.connect({ servers: url.replace("//", "//app:p@") });

    expect(client.cluster).toBe("one");
  });
});

import { join } from "node:path";
import { QuorateClient } from "@quorate/client";
import { startNatsServer } from "@quorate/testing";
import { FRAGMENT_HEADER } from "@quorate/transport";
import { connect } from "nats";

import { run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

jest.setTimeout(120_000);

const credentials = { user: "root", password: "pass-of-root" };

function quorate(...args: readonly string[]): Promise<ProcessResult> {
  return run(nodeExecutable, [serviceMain("quorate"), ...args], { timeoutMs: 60_000 });
}

/**
 * Turns on users, and reads a secret as root with the library and with a plain client. Returns what a third
 * client hears meanwhile.
 */
async function overheard(servers: string, cluster: string): Promise<readonly string[]> {
  const [listener, plain] = [await connect({ servers }), await connect({ servers })];
  await using _connections = {
    [Symbol.asyncDispose]: async () => void (await Promise.all([listener.close(), plain.close()])),
  };
  await using client = await QuorateClient.connect({ servers, cluster, credentials });
  await client.auth.addUser("root", credentials.password);
  await client.auth.grantRole("root", "root");
  await client.auth.enable();

  const heard: string[] = [];
  const own = [
    "inbox.>",
    "inbox.anonymous.>",
    "inbox.*.*.*.*",
    "auth.*",
    "auth.authenticate",
    "kv.>",
    "watch.create",
  ];
  const subjects = [
    ">",
    "*.>",
    "_INBOX.>",
    "_INBOX.*.*",
    "*.*.auth.*",
    `q.${cluster}.>`,
    `q.${cluster}.feed.*`,
  ];
  for (const subject of [...subjects, ...own.map((end) => `quorate.${cluster}.${end}`)])
    for (const group of [{}, { queue: "kv-gateway" }])
      listener.subscribe(subject, {
        ...group,
        callback: (error, message) => void (error ?? heard.push(message.subject)),
      });
  await listener.flush();

  await using shared = await QuorateClient.connect({ connection: plain, cluster, credentials });
  const { revision } = await client.put("secret", "hunter2");
  for await (const event of shared.watch("secret", { fromRevision: revision })) {
    expect(event.revision).toBe(revision);
    break;
  }
  const login = Buffer.from(`\x0a\x04root\x12\x0c${credentials.password}`);
  expect(
    (await plain.request(`quorate.${cluster}.auth.authenticate`, login, { timeout: 20_000 })).data.length,
  ).toBeGreaterThan(40);
  await listener.flush();
  return heard;
}

describe("a client of the broker without a secret", () => {
  it("hears nothing that is meant for others at a member, whose HTTP/JSON can be off", async () => {
    await using cluster = await MemberCluster.plan({ members: 1, flags: ["--enable-grpc-gateway=false"] });
    cluster.startInitialMembers();
    const { natsUrl, address } = cluster.planOf("m1");
    const http = new HttpCaller(address);
    await eventually(
      "the member to be ready",
      { withinMs: 60_000 },
      async () => (await http.get("/readyz")).status === 200,
    );
    expect(
      (await fetch(`http://${address}/v3/kv/range`, { method: "POST", body: '{"key":"YQ=="}' })).status,
    ).toBe(404);
    expect(await overheard(natsUrl, cluster.name)).toEqual([]);
  });

  it("hears nothing that is meant for others in a development cluster, where backups and own subjects still work", async () => {
    const directory = await temporaryDirectory("overhearing");
    await using cluster = QuorateCluster.in(directory);
    const [client, broker] = await freePorts(2);
    const place = ["--data-dir", cluster.dataDir];
    const ports = ["--client-urls", `http://127.0.0.1:${client}`, "--broker-port", `${broker}`];
    expect(await quorate("dev", "--members", "1", "--detach", ...place, ...ports)).toMatchObject({
      exitCode: 0,
    });
    expect(await overheard(cluster.brokerUrl, cluster.name)).toEqual([]);
    expect(
      await quorate("backup", "now", "--target", join(directory.path, "backups"), ...place),
    ).toMatchObject({
      exitCode: 0,
    });
    const nats = await connect({ servers: cluster.brokerUrl });
    await using _connection = { [Symbol.asyncDispose]: () => nats.close() };
    nats.subscribe("orders.*", { callback: (_error, message) => void message.respond("taken") });
    expect((await nats.request("orders.new")).string()).toBe("taken");
  });

  it.each([
    ["has no users", ""],
    ["lets everybody share one user", "no_auth_user: a\nauthorization { users: [{ user: a, password: a }] }"],
  ])("sends no password or token to a broker that %s", async (_, config) => {
    const broker = await startNatsServer({ config });
    await using _broker = { [Symbol.asyncDispose]: () => broker.stop() };
    const nats = await connect({ servers: broker.url });
    await using _connection = { [Symbol.asyncDispose]: () => nats.close() };
    const heard: string[] = [];
    nats.subscribe(">", {
      callback: (_error, { subject, data, headers }) =>
        void heard.push(`${subject} with ${data.length} bytes and ${headers?.keys().join()}`),
    });
    await nats.flush();
    const refusal = { code: "FAILED_PRECONDITION" };
    for (const way of [{ servers: broker.url }, { connection: nats }])
      for (const given of [credentials, { token: "t" }]) {
        await using client = await QuorateClient.connect({
          ...(way as { servers: string }),
          cluster: "c",
          credentials: given,
        });
        await expect(client.get("a")).rejects.toMatchObject(refusal);
      }
    await using anybody = await QuorateClient.connect({ servers: broker.url, cluster: "c" });
    await expect(anybody.auth.addUser("u", "p")).rejects.toMatchObject(refusal);
    await expect(anybody.auth.changePassword("u", "p")).rejects.toMatchObject(refusal);
    await nats.flush();
    // Each `connect` asks the broker whether the cluster is there. The last client may call, so it also
    // probes for a gateway for a second.
    const empty = `quorate.c.kv.batch with 0 bytes and ${FRAGMENT_HEADER}`;
    expect(heard.slice(0, 5)).toEqual(Array(5).fill(empty));
    expect(new Set(heard.slice(5))).toEqual(new Set([`${empty},Quorate-Instance-Mask`]));
    expect(heard.length).toBeLessThanOrEqual(5 + 10);
  });
});

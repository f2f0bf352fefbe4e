import { connect as connectPresent } from "@nats-io/transport-node";
import { prefix, QuorateClient } from "@quorate/client";
import { connect as connectEarlier } from "nats";

import { eventually } from "../../harness/eventually";
import { MemberCluster, SMALL_BALLAST } from "../../harness/member-cluster";
import { QuorateCluster } from "../../harness/quorate-cluster";

jest.setTimeout(120_000);

const PACKAGES = { "@nats-io/transport-node": connectPresent, nats: connectEarlier };
const timeoutMs = 30_000;
const credentials = { user: "root", password: "pass-of-root" };

// Goal: an application's own connection does all that the library's does. Method: one member with its own
// broker, whose permissions are those of production, and with users, so that calls need headers.
describe("a member with users", () => {
  let members: MemberCluster;
  let servers: string;

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 1, flags: SMALL_BALLAST });
    members.startInitialMembers();
    await members.leader();
    servers = members.planOf("m1").natsUrl;
    await using client = await eventually("a gateway", { withinMs: timeoutMs }, () =>
      QuorateClient.connect({ servers, timeoutMs }),
    );
    await client.auth.addUser("root", credentials.password);
    await client.auth.grantRole("root", "root");
    await client.auth.enable();
  });

  afterAll(() => members[Symbol.asyncDispose]());

  it("tells its cluster to the library's own connection, with and without credentials", async () => {
    const refusal = { code: "NOT_FOUND", clusters: [members.name] };
    for (const user of [{}, { credentials }])
      await expect(
        QuorateClient.connect({ servers, cluster: "wrong", checkCluster: true, ...user }),
      ).rejects.toMatchObject(refusal);
    await using client = await QuorateClient.connect({ servers, credentials, timeoutMs });
    expect(await client.get("missing")).toBeUndefined();
    await expect(client.alarms()).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
  });

  describe.each(Object.entries(PACKAGES))("and a connection of %s", (name, connect) => {
    it("serves calls, large values, watches, leases and locks, until the connection is drained", async () => {
      const connection = await connect({ servers, inboxPrefix: "_INBOX.mine" });
      await using _connection = { [Symbol.asyncDispose]: () => connection.close() };
      await using misspelt = await QuorateClient.connect({ connection, cluster: "wrong" });
      await expect(misspelt.put("a", "")).rejects.toThrow(members.name);
      await using nobody = await QuorateClient.connect({ connection, cluster: members.name });
      await expect(nobody.get("a")).rejects.toMatchObject({ reason: "user-needed" });
      await using root = await QuorateClient.connect({ connection, credentials, timeoutMs });
      const client = root.namespace(`${name}/`);
      const watch = client.watch(prefix("large/"));
      await watch.started;
      const lease = await client.lease(60);
      const value = Buffer.alloc(1200 * 1024, "no two parts are the same");
      await client.put("large/1", value, { lease: lease.id });
      expect(value.equals((await client.get("large/1"))!.value)).toBe(true);
      expect(value.equals((await watch.next()).value!.keyValue.value)).toBe(true);
      expect((await client.keepAliveOnce(lease.id)).ttlSeconds).toBe(60);
      await lease.revoke();
      expect((await watch.next()).value?.type).toBe("delete");
      await (await client.mutex("lock").lock()).unlock();
      await expect(client.alarms()).rejects.toMatchObject({ code: "PERMISSION_DENIED" });

      const [next, drained] = [watch.next(), connection.drain()];
      const lateEvent = client.watch("late").next();
      await expect(client.put("late", "")).rejects.toMatchObject({
        code: "UNAVAILABLE",
        outcome: "definite",
      });
      expect((await lateEvent).done).toBe(true);
      await drained;
      expect((await next).done).toBe(true);
      await expect(client.get("a")).rejects.toMatchObject({ code: "CANCELLED" });
      await expect(QuorateClient.connect({ connection })).rejects.toThrow("closed connection");
    });
  });

  it("serves the watches and leases of both packages again after a restart", async () => {
    await using all = new AsyncDisposableStack();
    const applications = await Promise.all(
      Object.values(PACKAGES).map(async (connect) => {
        const connection = await connect({ servers, maxReconnectAttempts: -1, reconnectTimeWait: 50 });
        all.defer(() => connection.close());
        const client = await QuorateClient.connect({
          connection,
          cluster: members.name,
          credentials,
          timeoutMs,
        });
        const watch = client.watch("after");
        await watch.started;
        return { client, watch, lease: await client.grantLease(600) };
      }),
    );
    await members.stop("m1");
    members.start("m1");
    for (const { client, lease } of applications)
      expect((await client.keepAliveOnce(lease.id)).ttlSeconds).toBe(600);
    await applications[0]!.client.put("after", "the restart");
    for (const { watch } of applications)
      expect((await watch.next()).value?.keyValue.text).toBe("the restart");
  });
});

describe("a broker that lets connections choose their inboxes", () => {
  it("carries the watches of a connection with a prefix of its own", async () => {
    // An open broker puts no limits on the inboxes of applications.
    await using cluster = await QuorateCluster.start({ members: 1, flags: ["--open-broker"] });
    for (const connect of Object.values(PACKAGES)) {
      const connection = await connect({ servers: cluster.brokerUrl, inboxPrefix: "_INBOX_app" });
      await using _connection = { [Symbol.asyncDispose]: () => connection.close() };
      await using client = await QuorateClient.connect({ connection, cluster: cluster.name, timeoutMs });
      const watch = client.watch("k");
      const { revision } = await client.put("k", "v");
      expect((await watch.next()).value?.revision).toBe(revision);
    }
  });
});

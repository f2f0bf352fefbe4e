import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { everyKey } from "@quorate/client";
import { connect } from "nats";
import type { TestCluster } from "../cluster/test-cluster";
import { until } from "../cluster/until";
import { startTestCluster } from "./start-test-cluster";

const WITHIN_MS = 20_000;

// Goal: a cluster of processes serves tests and never outlives them. Method: real members, one killed with
// its tests.
describe("startTestCluster", () => {
  let store: TestCluster;

  beforeAll(async () => {
    store = await startTestCluster({ cluster: "shop", environment: { QUORATE_MAX_TXN_OPS: "1" } });
  });

  afterAll(() => store?.stop());

  it("gives addresses for etcd clients, and options to the member", async () => {
    const put = { requestPut: { key: "YQ==", value: "MQ==" } };
    const response = await fetch(`${store.getClientEndpoints()[0]}/v3/kv/txn`, {
      method: "POST",
      body: JSON.stringify({ success: [put, { requestPut: { key: "Yg==", value: "MQ==" } }] }),
    });
    expect(await response.text()).toContain("too many operations");
  });

  it("lets services talk to each other over its broker", async () => {
    const [asking, responding] = await Promise.all(
      [1, 2].map(() => connect({ servers: store.getNatsUrls(), maxReconnectAttempts: 0 })),
    );
    responding!.subscribe("orders.new", {
      callback: (_error, message) => void message.respond(message.data),
    });
    await responding!.flush();
    const { data } = await asking!.request("orders.new", Buffer.from("order 7"), { timeout: WITHIN_MS });
    expect(Buffer.from(data).toString()).toBe("order 7");
    await Promise.all([asking!.close(), responding!.close()]);
  });

  it("deletes keys and leases between tests, which open watches hear", async () => {
    const client = store.getClient();
    const lease = await client.grantLease(600);
    await client.put("with-lease", "1", { lease: lease.id });
    await client.put("expiring", "1", { ttlSeconds: 600 });
    await client.delete("expiring"); // its lease, which other keys could share, stays
    const { revision } = await client.put("without", "1");
    const watch = client.watch(everyKey(), { fromRevision: revision + 1 });
    await watch.started;

    await store.reset();

    expect((await client.range(everyKey())).keyValues).toEqual([]);
    expect(await client.leases()).toEqual([]);
    const deleted = [];
    for await (const event of watch) {
      deleted.push([event.type, event.keyValue.keyText, event.keyValue.modRevision]);
      if (deleted.length === 2) break;
    }
    expect(deleted).toEqual([
      ["delete", "with-lease", revision + 1],
      ["delete", "without", revision + 1],
    ]);
  });

  it("refuses calls that don't fit the state of the cluster", async () => {
    await expect(store.partition()).rejects.toMatchObject({ code: "usage" });
    await expect(store.startMember("n1")).rejects.toThrow("n1 runs without a failure.");
    await expect(store.killMember("n2")).rejects.toThrow("There is no member n2, only n1.");
    await expect(startTestCluster({ members: 0 })).rejects.toThrow("1 to 7 members");
  });

  it("keeps the data of a member that was killed", async () => {
    await store.getClient().put("kept", "1");
    expect(await store.killLeader()).toBe("n1");
    await expect(store.pause("n1")).rejects.toThrow("n1 is killed: call startMember first.");
    await store.heal();
    expect((await store.getClient().get("kept"))?.text).toBe("1");
  });

  it("shows the last output of a member that doesn't start", async () => {
    const environment = { QUORATE_MAX_TXN_OPS: "none" };
    await expect(startTestCluster({ environment })).rejects.toThrow(
      /The member of n1 has ended.*QUORATE_MAX_TXN_OPS/s,
    );
  });

  it("leaves no process and no file when the tests are killed, even of a paused member", async () => {
    const directory = mkdtempSync(join(tmpdir(), "quorate-killed-"));
    const program = `
      const { startTestCluster } = require("@quorate/testcontainers/local");
      startTestCluster().then((store) => store.pause()).then(console.log);`;
    const tests = spawn(process.execPath, ["-e", program], {
      env: { ...process.env, TMPDIR: directory },
      stdio: ["ignore", "pipe", "inherit"],
    });
    await once(tests.stdout, "data");
    const left = (): string => spawnSync("pgrep", ["-f", directory], { encoding: "utf8" }).stdout;
    expect(left()).not.toBe("");

    tests.kill("SIGKILL");

    await until("everything to end", WITHIN_MS, async () =>
      left() === "" && readdirSync(directory).length === 0 ? true : undefined,
    );
    rmdirSync(directory);
  });
});

import { QuorateClient } from "@quorate/client";
import { connect, headers } from "nats";

import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { withinMs } from "./scenario";

describe("a cluster whose services run apart", () => {
  it("tells its load and its members while one of them is dead", async () => {
    await using cluster = await QuorateCluster.start({ members: 3 });
    await using client = await QuorateClient.connect({
      servers: cluster.brokerUrl,
      cluster: cluster.name,
      timeoutMs: withinMs,
    });
    // The gateway's address is listed as that of n1, and still answers.
    await cluster.control("kill", "n1");
    await cluster.untilWritable(withinMs);
    await eventually("the load", { withinMs, everyMs: 200 }, async () => {
      await client.put("jobs/1", "new");
      const { details } = await client.inspection.overview();
      return details?.activity.rankings.prefixes.some(({ name }) => name === "jobs/");
    });
    expect((await client.inspection.usage("jobs/")).entries).toMatchObject([{ name: "jobs/1", bytes: 9 }]);
    const words = [serviceMain("quorate"), "doctor", "--data-dir", cluster.dataDir, "-w", "json"];
    const { stdout } = await run(nodeExecutable, words, { timeoutMs: withinMs });
    expect(stdout).toContain('{"subject":"n1","state":"warning"');
    expect(stdout).toContain('{"subject":"majority","state":"warning","text":"2 of 3 voters answer');
    expect(stdout).toMatch(/"subject":"n2","state":"ok","text":"(leads|follows)/);
  }, 180_000);

  it("names an application that can't choose a gateway, and no other", async () => {
    await using cluster = await QuorateCluster.start({ members: 1, gateways: 2, fanouts: 2 });
    await using client = await QuorateClient.connect({
      servers: cluster.brokerUrl,
      cluster: cluster.name,
      name: "new",
    });
    await client.put("a", "1");
    // An earlier library sends its batches to the queue group.
    const nats = await connect({ servers: cluster.brokerUrl });
    await using _connection = { [Symbol.asyncDispose]: () => nats.close() };
    const named = headers();
    named.set("Quorate-Service", "old");
    for (let sent = 0; sent < 30; sent += 1)
      await nats.request(`quorate.${cluster.name}.kv.batch`, "x", { timeout: withinMs, headers: named });
    await eventually("both gateways to name it", { withinMs, everyMs: 200 }, async () => {
      const words = [serviceMain("quorate"), "top", "--endpoints", cluster.address(), "-w", "json"];
      const { stdout } = await run(nodeExecutable, words, { timeoutMs: withinMs });
      expect(JSON.parse(stdout)).toMatchObject({
        details: {
          gateways: [{ queueGroupClients: ["old"] }, { queueGroupClients: ["old"] }],
        },
      });
      return true;
    });
  }, 180_000);

  it("stops counting a frozen gateway and a frozen fan-out", async () => {
    await using cluster = await QuorateCluster.start({ members: 1, gateways: 2, fanouts: 2 });
    const untilCounted = (each: number): Promise<unknown> =>
      eventually(`${each} of each`, { withinMs, everyMs: 200 }, async () => {
        const words = [serviceMain("quorate"), "top", "--endpoints", cluster.address(), "-w", "json"];
        const { stdout } = await run(nodeExecutable, words, { timeoutMs: withinMs });
        expect(JSON.parse(stdout)).toMatchObject({
          serviceCounts: { gateways: each, fanouts: each, brokers: 1, isDevelopment: true },
        });
        return true;
      });
    await untilCounted(2);
    await cluster.control("pause", "gateway2");
    await cluster.control("pause", "fanout2");
    await untilCounted(1);
  }, 180_000);
});

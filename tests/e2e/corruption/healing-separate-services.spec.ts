import { rmSync } from "node:fs";
import { join } from "node:path";

import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { QuorateCluster } from "../../harness/quorate-cluster";

const WAIT = { withinMs: 60_000, everyMs: 200 };
const key = Buffer.from("kept");

// Goal: with services apart, all that knew a healed raft-node by its id find it again. Method: `quorate dev`
// with two gateways.
it("a member of `quorate dev` whose directory is deleted comes back, and its gateway follows it", async () => {
  await using cluster = await QuorateCluster.start({ members: 3, gateways: 2 });
  const client = new EtcdClient({ address: cluster.address("gateway1") });
  try {
    await client.put({ key, value: Buffer.from("yes") });
    const before = cluster.process("n1").memberId;
    await cluster.control("kill", "n1");
    rmSync(join(cluster.dataDir, "n1"), { recursive: true });
    await cluster.control("start", "n1");

    const { header, isLearner } = await eventually("the status of n1", WAIT, () => client.status(1000));
    const after = BigInt(`${header?.memberId}`).toString(16);
    expect(after).not.toBe(before);
    expect({ isLearner, shown: cluster.process("n1").memberId }).toEqual({ isLearner: false, shown: after });
    expect((await client.range({ key, serializable: true })).kvs).toHaveLength(1);

    await cluster.removeMember("n1");
    const { members } = await eventually("the list of members", WAIT, () => client.memberList());
    expect(members.map(({ name }) => name).sort()).toEqual(["n2", "n3"]);
  } finally {
    client.close();
  }
}, 120_000);

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { EtcdClient } from "../../harness/etcd-client";
import { settledMemberStates } from "../../harness/member-states";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { unpacked } from "./archives";
import { declareOpening, isOfRelease, SCENES } from "./open-data";

describe.each(SCENES.filter(isOfRelease))("data of a release: %s", declareOpening);

// A key of 300,000 bytes ended every member of c5cd317 that applied it, and each restart applied it again.
// The archive has the data of three such members, and the keys whose writes they had acknowledged.
describe("a cluster that an earlier build could no longer run", () => {
  it("starts with this build and has all acknowledged writes", async () => {
    const directory = await unpacked("c5cd317-long-key.tar.gz");
    const acknowledged = JSON.parse(readFileSync(join(directory.path, "expected.json"), "utf8")) as string[];
    await using cluster = await QuorateCluster.start({ members: 3, directory, keepData: true });
    const client = new EtcdClient({ address: cluster.address() });
    const { kvs } = await client.range({ key: Buffer.from([0]), rangeEnd: Buffer.from([0]), keysOnly: true });
    const key = Buffer.from("k".repeat(300_000));
    await expect(client.put({ key, value: key })).rejects.toThrow("key is too large");
    expect((await client.range({ key })).kvs).toHaveLength(1);
    expect(Number((await client.deleteRange({ key })).deleted)).toBe(1);
    client.close();
    const keys = kvs.map(({ key }) => Buffer.from(key ?? []).toString());
    expect(keys).toEqual(expect.arrayContaining([...acknowledged, "k".repeat(300_000)]));
    const states = await settledMemberStates(cluster, 20_000);
    expect(new Set(states.map(({ effectHash }) => effectHash)).size).toBe(1);
  }, 60_000);
});

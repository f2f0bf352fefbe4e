import { readdirSync } from "node:fs";
import { join } from "node:path";
import { CLUSTER_VERSION_MAX } from "@quorate/state-machine";

import { DirectoryStore } from "../../../libs/witness/src/directory-store";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { OtherBuild } from "../../harness/other-build";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { repositoryRoot } from "../../harness/repository";
import { packed, unpacked } from "./archives";
import { observe, type Observation } from "./data-scenario";
import { expectedOf } from "./open-data";
import { ask } from "./records-scenario";
import { AS_STANDBY, ownSite, startIn, switchTo, WAIT, WITNESS } from "./topology-scenarios";

const TEST_MS = 240_000;

const archivesOf = (scene: string): string[] =>
  readdirSync(packed).filter((name) => name.includes(`-${scene}.`));

async function expectResponses(cluster: QuorateCluster, expected: Observation): Promise<void> {
  using cleanUp = new DisposableStack();
  const client = cleanUp.adopt(new EtcdClient({ address: cluster.address() }), (one) => one.close());
  expect(await observe(client, cluster.address(), expected)).toEqual(expected);
  await eventually("the cluster version to be raised", WAIT, async () =>
    (await client.status()).storageVersion.endsWith(`+quorate.${CLUSTER_VERSION_MAX}`),
  );
}

// The address of the witness leads through /proc.
(process.platform === "linux" ? describe : describe.skip)("data of a release with a witness", () => {
  it.each(archivesOf("witness"))(
    "keep what one member wrote alone, and then survive its loss: %s",
    async (name) => {
      const dir = await unpacked(name);
      const directory = join(dir.path, WITNESS);
      const [object] = readdirSync(directory);
      const stored = await new DirectoryStore(directory).read(object!, new AbortController().signal);
      await using cluster = await startIn(dir.path, { members: 2, directory: dir, keepData: true });
      expect(stored).toMatchObject({
        kind: "claimed",
        half: [BigInt(`0x${cluster.process("n1").memberId}`)],
      });

      await eventually("an open object", WAIT, async () =>
        (await ask(cluster, ["witness"])).includes("either half of the voters may be lost"),
      );
      await cluster.control("kill", "n1");
      await cluster.untilWritable(WAIT.withinMs);
      await expectResponses(cluster, expectedOf(dir));
    },
    TEST_MS,
  );
});

describe("data of a release with a standby", () => {
  it.each(archivesOf("standby"))(
    "keep the roles after a switch, and switch back: %s",
    async (name) => {
      const directory = await unpacked(name);
      await using cluster = await QuorateCluster.start({
        members: 2,
        directory,
        keepData: true,
        environment: AS_STANDBY,
      });
      await expectResponses(cluster, expectedOf(directory));

      await using voter = new OtherBuild(repositoryRoot, cluster, ownSite);
      await switchTo(cluster, "n1", voter);
      await cluster.control("kill", "n2");
      await cluster.untilWritable(WAIT.withinMs);
    },
    TEST_MS,
  );
});

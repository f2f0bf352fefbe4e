import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { BackupRepository, clustersIn, DirectoryBlobStore } from "@quorate/backup";
import { QuorateClient } from "@quorate/client";

import { succeed } from "../harness/child-process";
import { QuorateCluster } from "../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { temporaryFolder, type TemporaryFolder } from "../harness/temporary-folder";
import { packed, unpacked } from "./archives";
import { ask, contentsOf, eventsOf, QUEUE, type Ancestor, type Records } from "./records-scene";

function expectedOf(folder: TemporaryFolder): Records {
  return JSON.parse(readFileSync(join(folder.path, "expected.json"), "utf8")) as Records;
}

describe.each(readdirSync(packed).filter((name) => name.includes("-records.")))(
  "the release of %s",
  (name) => {
    it("has left a timeline, a quota and a queue that this build goes on with", async () => {
      const folder = await unpacked(name);
      const { contents, events } = expectedOf(folder);
      await using cluster = await QuorateCluster.start({ members: 1, folder, keepData: true });
      expect(await contentsOf(cluster)).toEqual(contents);
      expect(events).not.toEqual([]);
      expect(await eventsOf(cluster)).toEqual(expect.arrayContaining([...events]));

      await using client = await QuorateClient.connect({ servers: cluster.brokerUrl, cluster: cluster.name });
      const queue = client.queue(QUEUE);
      expect(await queue.counts()).toEqual({ waiting: 2, taken: 0, dead: 1 });
      await queue.add("added later");
      expect(await queue.retry((await queue.dead().next()).value!.id)).toBe(true);
      const jobs: string[] = [];
      for (let job; (job = await queue.tryTake()) !== undefined; await job.finish())
        jobs.push(`${job.text}, attempt ${job.attempt}`);
      expect(jobs).toEqual([
        "dead, attempt 1",
        "tried, attempt 2",
        "new, attempt 1",
        "added later, attempt 1",
      ]);
    });

    it("has left backups that this build restores up to the last one, which adds no revision", async () => {
      await using archive = await unpacked(name);
      const folder = await temporaryFolder("restored");
      await succeed(nodeExecutable, [
        ...[serviceMain("quorate"), "restore", "--from", join(archive.path, "backups")],
        ...["--layout", "dev", "--members", "1", "--data-dir", join(folder.path, "data")],
      ]);
      await using cluster = await QuorateCluster.start({ members: 1, folder, keepData: true });
      expect(await contentsOf(cluster)).toEqual(expectedOf(archive).contents);
    });

    it("has left an export that this build imports with its users and quotas", async () => {
      await using archive = await unpacked(name);
      await using cluster = await QuorateCluster.start({ members: 1 });
      await ask(cluster, ["import", join(archive.path, "export.jsonl"), "--into-non-empty"]);
      expect(await contentsOf(cluster)).toEqual(expectedOf(archive).contents);
    });
  },
);

describe.each(readdirSync(packed).filter((name) => name.includes("-lineage.")))(
  "the release of %s",
  (name) => {
    it("has left a backup whose lineage names the cluster that a recovery has replaced", async () => {
      await using archive = await unpacked(name);
      const { clusterId, revision } = JSON.parse(
        readFileSync(join(archive.path, "expected.json"), "utf8"),
      ) as Ancestor;
      const store = await DirectoryBlobStore.openExisting(join(archive.path, "backups"));
      const [cluster] = await clustersIn(store);
      const repository = new BackupRepository({ cluster: cluster!, key: undefined }, { store });
      const { manifests } = await repository.list();
      expect(manifests[0]!.lineage).toMatchObject({
        ancestors: [{ clusterId: BigInt(clusterId), fork: { revision } }],
      });
    });
  },
);

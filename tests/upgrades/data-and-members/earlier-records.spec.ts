import { readdirSync, readFileSync } from "node:fs";
import { cp } from "node:fs/promises";
import { join } from "node:path";

import { BackupRepository, listClusterNames, DirectoryBlobStore } from "@quorate/backup";
import { QuorateClient } from "@quorate/client";
import { readMemberRecord } from "@quorate/member-directory";
import { readExpectedVoters, readSources } from "@quorate/raft-node";

import { succeed } from "../../harness/child-process";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { packed, unpacked } from "./archives";
import { ask, contentsOf, eventsOf, QUEUE, type Ancestor, type Records } from "./records-scenario";
import { EtcdClient } from "../../harness/etcd-client";
import { MemberCluster, type MemberPlan } from "../../harness/member-cluster";
import { untilWritable } from "../../harness/until-writable";
import { observe, type Observation } from "./data-scenario";
import { expectedOf as observationIn } from "./open-data";

function expectedOf(directory: TemporaryDirectory): Records {
  return JSON.parse(readFileSync(join(directory.path, "expected.json"), "utf8")) as Records;
}

describe.each(readdirSync(packed).filter((name) => name.includes("-records.")))(
  "the release of %s",
  (name) => {
    it("has left a timeline, a quota and a queue that this build goes on with", async () => {
      const directory = await unpacked(name);
      const { contents, events } = expectedOf(directory);
      await using cluster = await QuorateCluster.start({ members: 1, directory, keepData: true });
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
      const directory = await temporaryDirectory("restored");
      await succeed(nodeExecutable, [
        ...[serviceMain("quorate"), "restore", "--keep-revisions", "--from", join(archive.path, "backups")],
        ...["--layout", "dev", "--members", "1", "--data-dir", join(directory.path, "data")],
      ]);
      await using cluster = await QuorateCluster.start({ members: 1, directory, keepData: true });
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
      const [cluster] = await listClusterNames(store);
      const repository = new BackupRepository({ cluster: cluster!, key: undefined }, { store });
      const { manifests } = await repository.list();
      expect(manifests[0]!.lineage).toMatchObject({
        ancestors: [{ clusterId: BigInt(clusterId), fork: { revision } }],
      });
    });
  },
);

describe.each(readdirSync(packed).filter((name) => name.includes("-recovered.")))(
  "the release of %s",
  (name) => {
    /**
     * Starts a member at new addresses.
     *
     * @param prepare Fills its data directory.
     */
    async function started(prepare: (plan: MemberPlan) => Promise<unknown>): Promise<MemberCluster> {
      const members = await MemberCluster.plan({ members: 1 });
      await prepare(members.planOf("m1"));
      members.start("m1");
      return members;
    }

    async function observed(members: MemberCluster, expected: Observation): Promise<Observation> {
      const { address } = members.planOf("m1");
      await untilWritable(address, 60_000);
      const client = new EtcdClient({ address });
      return await observe(client, address, expected).finally(() => client.close());
    }

    it("has left a recovered member that keeps its data, its lineage, its backups and the number of its voters", async () => {
      await using archive = await unpacked(name);
      const expected = observationIn(archive);
      const original = join(archive.path, "data");
      await using members = await started(({ dataDir }) => cp(original, dataDir, { recursive: true }));
      expect(await observed(members, expected)).toEqual(expected);

      const { dataDir } = members.planOf("m1");
      const { lineage } = readMemberRecord(dataDir);
      expect(lineage).toMatchObject({ ancestors: [{ isInPlace: true }] });
      expect(lineage).toEqual(readMemberRecord(original).lineage);
      expect(readExpectedVoters(dataDir, lineage?.clusterId)).toBe(3);
      expect(readSources(dataDir).backups).toMatchObject([
        { target: "backups", revision: expected.revision },
      ]);
    }, 90_000);

    it("has left a continuous backup that this build restores", async () => {
      await using archive = await unpacked(name);
      const expected = observationIn(archive);
      await using members = await started(({ dataDir, peerUrl }) =>
        succeed(nodeExecutable, [
          ...[serviceMain("quorate"), "restore", "--keep-revisions", "--from", join(archive.path, "backups")],
          ...["--data-dir", dataDir, "--name", "m1", "--initial-cluster", `m1=${peerUrl}`],
          ...["--initial-advertise-peer-urls", peerUrl],
        ]),
      );
      expect({ ...(await observed(members, expected)), members: expected.members }).toEqual(expected);
    }, 90_000);
  },
);

import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { buildEarlier } from "../../harness/earlier-build";
import { EtcdClient } from "../../harness/etcd-client";
import { settledMemberStates } from "../../harness/member-states";
import { OtherBuild } from "../../harness/other-build";
import type { QuorateCluster, QuorateOptions } from "../../harness/quorate-cluster";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { pack } from "./archives";
import { addUsers, observe, playScene } from "./data-scenario";
import { writeRecoveredMember } from "./recovered-scenario";
import { backUpRecovered, writeRecords } from "./records-scenario";
import { AS_STANDBY, letOneServeAlone, ownSite, startIn, switchTo } from "./topology-scenarios";

/**
 * Makes the archives in `data/`: builds a commit, writes data with it, and packs the data directories with
 * the expected responses. Run it for each release, as the README here says, and commit the result.
 *
 * @param built A workspace in which that commit is built already.
 */
async function makeData(commit: string, built: string | undefined): Promise<void> {
  await using directory = await temporaryDirectory("make-data");
  const build = built ?? (await buildEarlier(commit, join(directory.path, "build")));
  const archive = async (name: string, write: (kept: string) => Promise<object>): Promise<void> => {
    const kept = join(directory.path, name);
    mkdirSync(kept);
    writeFileSync(join(kept, "expected.json"), JSON.stringify(await write(kept), null, 1));
    dropReports(kept);
    dropPath(kept);
    process.stdout.write(`${await pack(kept, `${commit.slice(0, 7)}-${name}.tar.gz`)}\n`);
  };
  const archiveCluster = (name: string, options: QuorateOptions, scene: Scene): Promise<void> =>
    archive(name, async (kept) => {
      await using cluster = await startIn(kept, { ...options, build });
      const expected = await scene(cluster, kept);
      const running = cluster.members.filter((member) => cluster.process(member).pid !== undefined);
      if (running.length === cluster.members.length) await settledMemberStates(cluster, 20_000);
      // Some data is only in the write-ahead log then, as after a crash.
      for (const member of running) await cluster.control("kill", member);
      for (const part of ["topology.json", ...cluster.members])
        cpSync(join(cluster.dataDir, part), join(kept, "data", part), { recursive: true });
      return expected;
    });
  await archive("recovered", (kept) => writeRecoveredMember(build, kept));
  await archive("lineage", (kept) => backUpRecovered(build, kept));
  await archiveCluster("standby", { members: 1, environment: AS_STANDBY }, async (cluster) => {
    await using voter = new OtherBuild(build, cluster, ownSite);
    await switchTo(cluster, await cluster.addMember("learner"), voter, build);
    return await writeKeys(cluster);
  });
  await archiveCluster("witness", { members: 2 }, async (cluster, kept) => {
    await letOneServeAlone(cluster, build, kept);
    return await writeKeys(cluster);
  });
  for (const members of [1, 3]) await archiveCluster(`${members}`, { members }, writeKeys);
  await archiveCluster("records", { members: 1 }, (cluster, kept) => writeRecords(cluster, build, kept));
}

/**
 * Writes to a cluster, and may put files into the directory `kept`.
 *
 * @returns What a later build must answer.
 */
type Scene = (cluster: QuorateCluster, kept: string) => Promise<object>;

async function writeKeys(cluster: QuorateCluster): Promise<object> {
  const client = new EtcdClient({ address: cluster.address() });
  try {
    await addUsers(cluster.address());
    await playScene(client);
    return await observe(client, cluster.address());
  } finally {
    client.close();
  }
}

/**
 * Deletes files that are never read again: logs of the engine, its lock file, and the reserved disk space.
 */
function dropReports(directory: string): void {
  for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    if (/^(LOG(\.old.*)?|LOCK|ballast)$/.test(entry.name)) rmSync(join(entry.parentPath, entry.name));
  }
}

/**
 * The timeline and the sources name the store of the backups. Its path becomes relative, so that the archive
 * has no path of this machine.
 */
function dropPath(directory: string): void {
  for (const name of readdirSync(directory, { recursive: true, encoding: "utf8" })) {
    const path = join(directory, name);
    if (/(?:timeline|sources|expected)\.json$/.test(name))
      writeFileSync(path, readFileSync(path, "utf8").replaceAll(`${directory}/`, ""));
  }
}

void makeData(process.argv[2] ?? "HEAD", process.argv[3]);

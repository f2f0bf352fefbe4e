/**
 * Measures the memory of an agent's start and of a restore, in targets with some days of continuous backup.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { backupId, BackupRepository, listClusterNames, openBlobStore, type Manifest } from "@quorate/backup";

import { succeed } from "../harness/child-process";
import { eventually } from "../harness/eventually";
import { ManagedProcess } from "../harness/managed-process";
import { MemberCluster } from "../harness/member-cluster";
import { peakMemoryMib } from "../harness/process-memory";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";
import { untilWritable } from "../harness/until-writable";
import { textTable } from "./text-table";

const DAYS = [1, 30, 60];
const HOUR_SECONDS = 3600;
const PRINT_PEAK = `data:text/javascript,process.on("exit", () => console.log("peak", process.resourceUsage().maxRSS))`;

/**
 * Stores the merged pieces of an hour, without data. They are of a cluster that has ended before the real one
 * began.
 */
async function addHour(repository: BackupRepository, real: Manifest, hour: number): Promise<void> {
  const since = 1 + hour * HOUR_SECONDS;
  const begin = real.createdAt - (DAYS.at(-1)! + 1) * 24 * HOUR_SECONDS * 1000;
  const marks = Array.from({ length: HOUR_SECONDS }, (_, at) => {
    const index = since + at + 1;
    return { time: begin + 1000 * index, revision: index, index };
  });
  const { time: createdAt, revision } = marks.at(-1)!;
  const backup = {
    ...real,
    ...{ id: backupId("incremental", createdAt, revision, "00000000"), kind: "incremental" as const },
    ...{ clusterId: 1n, lineage: undefined, branch: undefined, createdAt, marks },
    ...{ sinceRevision: since, revision, appliedIndex: revision },
    stream: { id: "00000000000000aa", sinceIndex: since, pieces: HOUR_SECONDS },
  };
  await repository.write(backup, (async function* () {})(), () => backup);
}

function peakMibIn(output: string): string {
  return (Number(/^peak (\d+)/m.exec(output)![1]) / 1024).toFixed(0);
}

async function main(): Promise<void> {
  await using directory = await temporaryDirectory("backup-window");
  await using members = await MemberCluster.plan({ members: 1 });
  const { address, dataDir } = members.planOf("m1");
  members.start("m1");
  await untilWritable(address, 60_000);
  const target = join(directory.path, "backups");
  const quorate = ["--import", PRINT_PEAK, serviceMain("quorate")];
  await succeed(nodeExecutable, [...quorate, "backup", "now", "--data-dir", dataDir, "--target", target]);
  await using store = await openBlobStore(target);
  const [cluster] = await listClusterNames(store);
  const repository = new BackupRepository({ cluster: cluster!, key: undefined }, { store });
  const real = (await repository.list()).manifests[0]!;

  const rows: string[][] = [];
  let hours = 0;
  for (const days of DAYS) {
    for (; hours < 24 * days; hours += 1) await addHour(repository, real, hours);
    const logPath = join(directory.path, `agent-${days}.log`);
    const agent = new ManagedProcess({
      command: [nodeExecutable, ...quorate, "backup", "agent", "--data-dir", dataDir, "--target", target],
      logPath,
    });
    agent.start();
    try {
      await eventually("the agent to open its target", { withinMs: 300_000, everyMs: 200 }, () =>
        readFileSync(logPath, "utf8").includes("makes the backups now"),
      );
      rows.push([`${days}`, peakMemoryMib(agent.pid!).toFixed(0)]);
    } finally {
      await agent.kill();
    }
    const flags = [
      "--from",
      target,
      "--backup",
      real.id,
      "--data-dir",
      join(directory.path, `restored-${days}`),
    ];
    rows.at(-1)!.push(peakMibIn(await succeed(nodeExecutable, [...quorate, "restore", ...flags])));
  }
  console.log(textTable(["days", "agent's start, MiB", "restore, MiB"], rows, []));
}

main().catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});

import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { succeed } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { untilWritable } from "../../harness/until-writable";
import { addUsers, observe, playScene, type Observation } from "./data-scenario";

const WAIT = { withinMs: 60_000 };

/**
 * Recovers one of three members of `build`, and writes to it under a continuous backup. Puts its data
 * directory into `kept/data`, and the backups into `kept/backups`. The directory has the files of a recovery,
 * and still waits for two voters.
 */
export async function writeRecoveredMember(build: string, kept: string): Promise<Observation> {
  const program = serviceMain("quorate", build);
  await using cluster = await MemberCluster.plan({ members: 3, program });
  await using cleanUp = new AsyncDisposableStack();
  const { address, dataDir } = cluster.planOf("m1");
  const client = cleanUp.adopt(new EtcdClient({ address }), (opened) => opened.close());
  cluster.startInitialMembers();
  await cluster.leader();
  await addUsers(address);
  for (const name of cluster.initialMembers) await cluster.kill(name);
  await succeed(nodeExecutable, [program, "recover", "--yes", "--data-dir", dataDir]);
  cluster.start("m1");
  await untilWritable(address, WAIT.withinMs);

  const agent = new ManagedProcess({
    command: [
      ...[nodeExecutable, program, "backup", "agent", "--continuous"],
      ...["--data-dir", dataDir, "--target", join(kept, "backups")],
    ],
    logPath: `${dataDir}-agent.log`,
  });
  cleanUp.adopt(agent, async (started) => void (await started.kill())).start();
  const untilBackedUp = async (): Promise<void> => {
    const { header } = await client.put({ key: Buffer.from("backed-up") });
    await eventually("the member to hear of a backup", WAIT, () =>
      readFileSync(join(dataDir, "sources.json"), "utf8").includes(`"revision": ${header?.revision}`),
    );
  };
  await untilBackedUp();
  await playScene(client);
  await untilBackedUp();
  await untilBackedUp();
  const expected = await observe(client, address);
  await cleanUp.disposeAsync();
  await cluster.kill("m1");
  cpSync(dataDir, join(kept, "data"), { recursive: true, filter: (path) => !path.endsWith(".sock") });
  return expected;
}

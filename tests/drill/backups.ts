import { rmSync } from "node:fs";
import {
  BackupKey,
  BackupRepository,
  openBlobStore,
  planFromTarget,
  PointUnavailableError,
  type RestorePoint,
} from "@quorate/backup";

import { clientTls } from "../harness/certificate-directory";
import { succeed } from "../harness/child-process";
import { EtcdClient } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import { ManagedProcess } from "../harness/managed-process";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { checkEqual, readContents } from "./contents";
import type { Installation } from "./installation/installation";
import { QUORATE } from "./installation/profile";

const WAIT = { withinMs: 60_000, everyMs: 500 };
/**
 * The restored member listens on this process's loopback interface, which no machine of the cluster reaches.
 */
const RESTORED_ADDRESS = "127.0.0.1:2379";

/**
 * Returns the restore point that `quorate restore` takes, or the one that it suggests if an agent was killed
 * in the middle of a segment.
 */
export async function newestBackup({ profile, cluster }: Installation): Promise<RestorePoint> {
  await using store = await openBlobStore(profile.path("backups"));
  const key = await BackupKey.fromFile(profile.backupKey);
  try {
    return (await planFromTarget(new BackupRepository({ cluster, key }, { store }), { target: "newest" }))
      .plan.point;
  } catch (error) {
    if (error instanceof PointUnavailableError && error.doubt?.mayBeTransient === true)
      return error.alternatives[0]!.point;
    throw error;
  }
}

export async function untilBackedUp(installation: Installation, revision: number): Promise<void> {
  await eventually(
    `a backup of revision ${revision}`,
    WAIT,
    async () => (await newestBackup(installation)).revision >= revision,
  );
}

/**
 * Checks that the agents back up the revision `minRevision`, and that a member which is restored from the
 * newest backup has the cluster's keys.
 */
export async function checkNewestBackup(
  installation: Installation,
  live: EtcdClient,
  minRevision: number,
): Promise<void> {
  const { profile, cluster, machines } = installation;
  await untilBackedUp(installation, minRevision);

  await using stack = new AsyncDisposableStack();
  const disk = stack.adopt(profile.path("restored"), (path) =>
    rmSync(path, { recursive: true, force: true }),
  );
  const source = [...profile.backupFlags, `--cluster-of=${cluster}`];
  const output = await succeed(nodeExecutable, [
    serviceMain("quorate"),
    "restore",
    ...source,
    `--data-dir=${disk}`,
  ]);
  const revision = Number(/^Restored revision (\d+)/m.exec(output)![1]);
  if (revision < minRevision)
    throw new Error(`restore took revision ${revision}, but the cluster had ${minRevision}`);
  const liveContents = await readContents(live, revision);

  const urls = ["listen", "advertise"].map((kind) => `--${kind}-client-urls=https://${RESTORED_ADDRESS}`);
  const command = [
    ...QUORATE,
    "member",
    `--data-dir=${disk}`,
    ...urls,
    ...profile.serverTlsFlags(machines[0]!),
  ];
  stack.adopt(new ManagedProcess({ command, logPath: `${disk}.log` }), (member) => member.kill()).start();
  const tls = clientTls(profile.certificateOf("client"));
  const client = stack.adopt(new EtcdClient({ address: RESTORED_ADDRESS, tls }), (open) => open.close());
  const restored = await eventually("the restored member to serve", WAIT, () => readContents(client));
  checkEqual("the newest backup", restored, liveContents);
}

import { cp, rm } from "node:fs/promises";
import { EtcdMembers } from "../../harness/etcd-members";
import { MemberCluster } from "../../harness/member-cluster";
import { etcdctl } from "./commands";
import { contentsOf, isMilestone, KINDS } from "./kinds";
import { FLAGS, KEEP_ALARMS, serverOf, type Stage } from "./fixture";

/** etcd writes its database only for a snapshot, so the last change is in its log alone. */
const ONLY_LOG = ["--backend-batch-interval", "1h", "--backend-batch-limit", "1000000"];

/** Changes one kind after the other in a real etcd, and copies it to Quorate after each. */
export async function copyFromEtcd(stage: Stage): Promise<void> {
  await using members = await MemberCluster.plan({ members: 1, flags: [...FLAGS, ...ONLY_LOG] });
  await using etcd = new EtcdMembers(members);
  const file = stage.path("etcd.db");
  const directory = stage.path("etcd");
  etcd.start("m1");
  let server = await serverOf(members, "m1");
  for (const kind of KINDS.filter(({ isOwn }) => isOwn !== true)) {
    await kind.prepare?.(server);
    await etcdctl(...server.flags, "snapshot", "save", file);
    const facts = { after: kind, source: await stage.change(kind, server) };

    await etcd.end("m1", "SIGKILL");
    await stage.copy("takeover", facts, async () => {
      await using stack = new AsyncDisposableStack();
      stack.defer(() => rm(directory, { recursive: true }));
      await cp(members.planOf("m1").dataDir, directory, { recursive: true });
      members.start("m1", "--data-dir", directory, ...KEEP_ALARMS);
      stack.defer(() => members.kill("m1"));
      return await contentsOf(await serverOf(members, "m1"));
    });
    etcd.start("m1");
    server = await serverOf(members, "m1");

    await etcdctl(...server.flags, "snapshot", "save", file);
    await stage.copy("import of a snapshot", facts, () => stage.imported(file));
    if (isMilestone(kind))
      await stage.copy("snapshot from etcd", facts, () => stage.restored(file, "quorate"));
  }
}

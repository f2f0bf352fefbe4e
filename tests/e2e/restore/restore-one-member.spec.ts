import { succeed, run } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { NamedNodes } from "../../harness/named-nodes";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

jest.setTimeout(400_000);

const QUORATE = serviceMain("quorate");
const WAIT = { withinMs: 120_000 };
const key = Buffer.from("key");
const valueAt = async (client: EtcdClient) =>
  Buffer.from((await client.range({ key })).kvs[0]!.value!).toString();

describe("after the loss of all disks", () => {
  it("members with TLS begin no empty cluster, refuse different restore points, and follow the one that is kept", async () => {
    await using store = await temporaryDirectory("backups");
    const flags = ["--backup-target", store.path, "--peer-auto-tls"];
    await using members = await MemberCluster.plan({ members: 3, isEncrypted: "peers", flags });
    using stack = new DisposableStack();
    const client = stack.adopt(new EtcdClient({ address: members.planOf("m3").address }), (one) =>
      one.close(),
    );
    const wipe = (...names: string[]) =>
      Promise.all(names.map((name) => members.kill(name).then(() => members.wipe(name))));
    const logs = (name: string, text: string) =>
      eventually(text, WAIT, () => members.logOf(name).includes(text));
    const restore = (name: string, revision: number) =>
      succeed(nodeExecutable, [
        ...[QUORATE, "restore", "--from", store.path, "--to-revision", `${revision}`, "--same-members"],
        ...[
          "--initial-cluster-token",
          members.name,
          "--name",
          name,
          "--data-dir",
          members.planOf(name).dataDir,
        ],
      ]);
    const doctor = (name: string) =>
      run(nodeExecutable, [QUORATE, "doctor", "--endpoints", members.planOf(name).address, "-w", "json"], {
        timeoutMs: 120_000,
      });

    members.startInitialMembers();
    await members.leader();
    for (const text of ["wanted", "mistake"]) {
      await client.put({ key, value: Buffer.from(text) });
      await succeed(nodeExecutable, [
        QUORATE,
        "backup",
        "now",
        "--target",
        store.path,
        "--data-dir",
        members.planOf("m3").dataDir,
      ]);
    }
    await wipe("m1", "m2", "m3");
    members.startInitialMembers();
    const first = await eventually("a refusal", WAIT, () =>
      members.initialMembers.find((name) => members.hasEnded(name)),
    );
    expect(await members.ended(first)).toBe(73);
    await logs(first, "Cannot begin an empty cluster");

    await wipe("m1", "m2", "m3");
    await Promise.all([restore("m1", 2), restore("m2", 3), restore("m3", 3)]);
    members.startInitialMembers();
    expect(await eventually("a read", WAIT, () => valueAt(client))).toBe("mistake");
    for (const name of ["m1", "m3"]) {
      await logs(name, "m1: restored to revision 2");
      await logs(name, "serving client requests");
      const { exitCode, stdout } = await doctor(name);
      expect([exitCode, stdout]).toEqual([1, expect.stringMatching(/m1: restored to revision 2/)]);
      expect(stdout).toMatch(/m[23]: restored to revision 3/);
      expect(stdout).not.toMatch(/empty disk|quorate recover/);
    }

    await members.kill("m1");
    await wipe("m2", "m3");
    for (const name of ["m2", "m3"]) members.start(name);
    await logs("m3", "waiting for m1");
    members.start("m1");
    await members.leader();
    expect(await valueAt(client)).toBe("wanted");
    expect((await doctor("m1")).stdout).not.toContain("two clusters");
  });

  it("empty raft-nodes without --auto-heal join the one that was restored", async () => {
    await using nodes = await NamedNodes.start();
    nodes.start("n1");
    await nodes.until("a write", () => nodes.client.put({ key, value: key }));
    await nodes.backUp();
    await nodes.wipe("n1");
    const flags = ["--initial-cluster=r1,r2,r3", `--backup-target=${nodes.path("backups")}`];
    for (const name of ["r1", "r3"]) nodes.start(name, ...flags);
    await succeed(nodeExecutable, [
      ...[QUORATE, "restore", "--layout=raft-node", `--from=${nodes.path("backups")}`, "--cluster=prod"],
      ...["--name=r2", flags[0]!, `--data-dir=${nodes.path("r2")}`],
    ]);
    nodes.start("r2", ...flags);
    expect(await nodes.until("a read", () => valueAt(nodes.client))).toBe("key");
    for (const name of ["r1", "r3"]) await nodes.untilUp(name);
  });
});

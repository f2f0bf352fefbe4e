import { mkdirSync, writeFileSync } from "node:fs";

import { succeed } from "../../harness/child-process";
import { etcdMethods } from "../../harness/etcd-client";
import { NamedNodes } from "../../harness/named-nodes";
import { nodeExecutable, serviceMain } from "../../harness/repository";

jest.setTimeout(400_000);

const key = Buffer.from("key");
const INITIAL_MEMBERS = "--initial-cluster=n1,n2,n3";
const write = (nodes: NamedNodes, text: string) =>
  nodes.until("a write", async () => (await nodes.client.put({ key, value: Buffer.from(text) })).header!);
const read = (nodes: NamedNodes) =>
  nodes.until("a read", async () =>
    Buffer.from((await nodes.client.range({ key })).kvs[0]!.value!).toString(),
  );

describe("raft-nodes without ids in their flags", () => {
  it("found a cluster, heal a lost disk, and let a spare take the place of a dead voter", async () => {
    await using nodes = await NamedNodes.start();
    const flags = [INITIAL_MEMBERS, "--auto-heal", "--auto-heal-after=5s"];
    for (const name of ["n1", "n2", "n3"]) nodes.start(name, ...flags);
    await write(nodes, "first");
    const first = await nodes.untilMembers("n1 n2 n3");
    await nodes.wipe("n3");
    nodes.start("n3", ...flags);
    const healed = await nodes.untilMembers("n1 n2 n3", [first["n3"]!]);
    await nodes.kill("n3");
    nodes.start("n3", ...flags);
    await nodes.untilUp("n3");
    nodes.start("n4", "--join", "--spare");
    expect(await nodes.untilMembers("n1 n2 n3 n4:learner")).toMatchObject(healed);
    await nodes.kill("n1");
    await nodes.untilMembers("n2 n3 n4");
    expect(await read(nodes)).toBe("first");
  });

  it("take in an initial member that was left out and a member that was added, but neither after the loss of its disk", async () => {
    await using nodes = await NamedNodes.start();
    // One initial member never comes.
    const five = `${INITIAL_MEMBERS},n5,n6`;
    for (const name of ["n1", "n2", "n5"]) nodes.start(name, five, "--initial-cluster-without=n3,n6");
    await write(nodes, "first");
    const initialMembers = await nodes.untilMembers("n1 n2 n3 n5 n6");
    nodes.start("n3", five);
    const added = "--initial-cluster-state=existing";
    expect(await nodes.refusalOf("n4", added)).toContain(
      "member add n4 --learner --peer-urls=http://n4:2380",
    );
    await nodes.until("the addition", () =>
      nodes.client.call(etcdMethods.memberAdd, { peerURLs: ["http://n4:2380"], isLearner: true }),
    );
    nodes.start("n4", added);
    expect(await nodes.untilMembers("n1 n2 n3 n4:learner n5 n6")).toMatchObject(initialMembers);
    await nodes.wipe("n3", "n4");
    expect(await nodes.refusalOf("n3", five)).toContain("has run before");
    expect(await nodes.refusalOf("n4", added)).toContain("has run before");
  });

  it("open data that ran with ids, refuse those of another cluster, and force a new one only once", async () => {
    await using nodes = await NamedNodes.start();
    nodes.start(
      "n1",
      "--member-id=a1",
      "--cluster-id=c1",
      "--initial-cluster=n1=a1",
      "--initial-cluster-state=new",
    );
    await write(nodes, "with ids");
    await nodes.kill("n1");
    nodes.start("n1");
    expect(`${(await write(nodes, "without")).clusterId}`).toBe(String(0xc1));

    await nodes.restartAs("other");
    expect(await nodes.refusalOf("n1")).toContain("of the cluster prod, not of other");
    nodes.start("n1", "--force-new-cluster", "--auto-heal");
    expect(await read(nodes)).toBe("without");
    nodes.start("n2", "--join");
    const grown = await nodes.untilMembers("n1 n2");
    await nodes.kill("n1");
    nodes.start("n1", "--force-new-cluster");
    await write(nodes, "forced");
    expect(await nodes.untilMembers("n1 n2")).toEqual(grown);
  });

  it("begin with --initial-backup once, also after an interrupted attempt, or with `quorate restore`", async () => {
    await using nodes = await NamedNodes.start();
    nodes.start("n1");
    await write(nodes, "backed up");
    const id = await nodes.backUp();
    const lost = await write(nodes, "lost");
    await nodes.wipe("n1");
    await nodes.restartAs("prod");

    const flags = [
      "--initial-cluster=n1,n2",
      `--initial-backup-from=${nodes.path("backups")}`,
      `--initial-backup=${id}`,
    ];
    nodes.start("n2", ...flags);
    expect(await nodes.refusalOf("n1", ...flags, "--initial-backup=wrong")).toContain(
      "There is no backup wrong",
    );
    mkdirSync(nodes.path("n1/initial-backup.new/state"), { recursive: true });
    writeFileSync(nodes.path("n1/initial-backup.new/state/CURRENT"), "half");
    nodes.start("n1", ...flags);
    expect(await read(nodes)).toBe("backed up");
    expect(Number((await write(nodes, "later")).revision)).toBeGreaterThan(Number(lost.revision));
    await nodes.kill("n1", "n2");
    for (const name of ["n1", "n2"]) nodes.start(name, ...flags);
    expect(await read(nodes)).toBe("later");

    await nodes.restartAs("copy");
    await succeed(nodeExecutable, [
      ...[serviceMain("quorate"), "restore", "--layout=raft-node", `--from=${nodes.path("backups")}`],
      ...["--name=r1", "--initial-cluster=r1", "--cluster=copy", `--data-dir=${nodes.path("r1")}`],
    ]);
    nodes.start("r1", "--initial-cluster-state=existing");
    expect(await read(nodes)).toBe("backed up");
  });
});
